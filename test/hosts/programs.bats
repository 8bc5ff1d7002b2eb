#!/usr/bin/env bats
load case

@test "a dump uses the newest pg_dump, although an older one is in PATH" {
  local layer="${BATS_TEST_TMPDIR}/lib" version
  for version in 16 99; do
    printf '#!/bin/sh\necho %s\n' "${version}" >"${BATS_TEST_TMPDIR}/program"
    install -D "${BATS_TEST_TMPDIR}/program" "${layer}/postgresql/${version}/bin/pg_dump"
  done
  write_script "source '${BATS_TEST_DIRNAME}/../../templates/functions/10-databases/systemd/database-instances.sh'
    get_instance_credentials() { echo 'instance host 5432'; }
    has_any_address_changed() { false; }
    write_superuser_certificates() { :; }
    list_configured_postgres_directories() { :; }
    CONFIG_FILE=/nonexistent SCRATCH='${BATS_TEST_TMPDIR}' PATH=\"${layer}/postgresql/16/bin:\${PATH}\"
    dump_instance database instance name /dev/stdout"
  # shellcheck disable=SC2016  # for the inner shell
  run unshare --mount sh -c 'mount -t overlay -o "lowerdir=$0:/usr/lib" versions /usr/lib && bash "$1"' "${layer}" "${SCRIPT}"
  assert_output 99
}

@test "advice gets sudo before each command, and never within a quoted path" {
  call "source '${BATS_TEST_DIRNAME}'/../../templates/functions/01-base/swarm/*.sh
    SUDO_USER=admin add_sudo <<<\"Fix: run bash '/opt/my bash tee -x'/recover.sh on the host's console, then docker tag a b\""
  assert_output "Fix: run sudo bash '/opt/my bash tee -x'/recover.sh on the host's console, then sudo docker tag a b"
}
