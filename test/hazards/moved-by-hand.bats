#!/usr/bin/env bats
# Data that someone has moved or deleted between two phases.
load ../scripts/case

@test "phase 3 refuses if the original data is no longer complete" {
  world_before "${rewrite}"
  rm -- "$(run_dir host-1)/before/etcd/member/wal"/*
  refused 78 'has changed since phase 1' "${rewrite}"
}

@test "phase 3 refuses if the restored data is missing, or has been replaced by the original" {
  world_before "${rewrite}"
  rm -r -- "$(here etcd)"
  refused 78 'the restored etcd/ is missing' "${rewrite}"
  mv -- "$(run_dir host-1)/before/etcd" "$(here etcd)"
  refused 78 'the original etcd/ has been moved back' "${rewrite}"
  refused 78 'has not finished' "${start}"
}
