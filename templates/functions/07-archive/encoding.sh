# An archive may be encrypted, compressed, or both in either order. The format is detected from the content rather than
# the file name, because files get renamed in transit.

# Detects a backup's format from its first bytes. Prints `archive`, `snapshot`, or the program that decrypts or
# decompresses the file.
get_backup_format() {
  local file="$1" magic
  magic=$(head -c 13 -- "${file}" | od -An -v -tx1 | tr -d ' \n') || return
  case "${magic}" in
    6d616e69666573742e6a736f6e) echo archive ;;                   # manifest.json
    6167652d656e6372* | 2d2d2d2d2d424547494e204147) echo 'age' ;; # age-encr, -----BEGIN AG
    1f8b*) echo 'gzip' ;;
    28b52ffd*) echo 'zstd' ;;
    fd377a585a*) echo 'xz' ;;
    425a68*) echo 'bzip2' ;;
    *) echo snapshot ;;
  esac
}

# Exits unless any key given with --identity is non-empty.
# Saves that age private key in the in-memory scratch directory, because a key from a pipe can be read only once.
load_age_private_key() {
  local identity="${OPTIONS[--identity]:-}"
  if [[ -z "${identity}" || -e "${SCRATCH}/identity" ]]; then return; fi
  read_age_private_key "${identity}" >"${SCRATCH}/identity"
  if [[ ! -s "${SCRATCH}/identity" ]]; then
    die 64 "--identity ${identity} is empty" 'check the command that prints the key; a pipe can be read only once'
  fi
}

read_age_private_key() {
  local identity="$1"
  if [[ "${identity}" == '-' && -t 0 ]]; then
    ask_for_secret 'Paste the age private key' AGE-
  elif [[ "${identity}" == '-' ]] || [[ -r "${identity}" && ! -d "${identity}" ]]; then
    cat -- "${identity}"
  else
    die 64 "key file ${identity} not found" \
      'correct the path after --identity. sudo does not pass on <(COMMAND), so pipe the key into --identity - instead'
  fi
}

# Exits if the program that decrypts or decompresses a backup is missing, or if age has no private key.
require_decoder() {
  local file="$1" decoder="$2"
  if [[ "${decoder}" == 'age' && -z "${OPTIONS[--identity]:-}" ]]; then
    exit_to_prompt_for_option "A key is needed: ${file} is encrypted" --identity -
    die 64 "${file} is encrypted" 'add --identity KEYFILE, the file with the age private key'
  elif ! type -P "${decoder}" >/dev/null; then
    die 69 "${decoder} is not installed, and is needed to read ${file}" \
      "install it, or run \"${decoder} -d\" on another machine and use the resulting file"
  elif [[ "${decoder}" == 'age' ]]; then
    load_age_private_key
  fi
}

# Decrypts and decompresses standard input by piping it through the given programs, such as age and gzip, in order.
decode_backup() {
  local decoder="$1"
  if (($# > 1)); then
    decode_backup "${decoder}" | decode_backup "${@:2}"
  elif [[ "${decoder}" == 'age' ]]; then
    age --decrypt --identity "${SCRATCH}/identity"
  else
    "${decoder}" -dc
  fi
}

# Succeeds if the exit status and error of age or a decompressor say something about the backup: it is intact, it is
# damaged, or the key is wrong. Fails if the program stopped for an unrelated reason, such as a lack of memory.
is_decoder_result_conclusive() {
  local status="$1" error="$2"
  local cut_off='unexpected (end of|eof)|premature end|ends unexpectedly'
  local damaged='invalid compressed data|corrupt|data integrity error|decoding error|trailing garbage|unknown method'
  local foreign='not in gzip format|not a bzip2 file|unsupported (format|options)|format not recognized|not supported'
  local encrypted='age: error: .*(identit|header|nonce|armor|payload|chunk|trailing data|secret key|passphrase)'
  # Rule out an I/O error first. age's message for it can contain a word such as "header", and would look like damage.
  if [[ "${error}" == *'read /dev/stdin: '* ]]; then return 1; fi
  has_valid_answer "^[12] .*(${cut_off}|${damaged}|${foreign}|${encrypted})" "${status}" "${error}"
}

# Succeeds if a whole backup archive can be decrypted and decompressed. The decoders, such as age and gzip, are added to
# the pipeline one at a time, to show which one fails. In a full pipeline, one decoder's failure would look like a
# truncated file to the next decoder.
is_backup_decodable() {
  local file="$1" directory="$2"
  local count error status=0
  local -a decoders
  read -ra decoders <"${directory}/decoders"
  for ((count = 1; count <= ${#decoders[@]}; count++)); do
    error=$(decode_backup "${decoders[@]:0:count}" <"${file}" 2>&1 >/dev/null) || status=$?
    is_decoder_result_conclusive "${status}" "${error}" \
      || report_program_failure "${decoders[count - 1]}" "${status}" "${error}" || abort
    if ((status != 0)); then return 1; fi
  done
}

# Decrypts and decompresses the first 16 MiB of an archive into head.tar in the given directory. That much includes
# every file except the snapshot. Also lists the programs that it used, such as age and gzip, in the file "decoders".
read_archive_head() {
  local file="$1" directory="$2"
  local format error status size
  local -a decoders=()
  head -c 16M -- "${file}" >"${directory}/head.tar"
  while true; do
    format=$(get_backup_format "${directory}/head.tar")
    if [[ "${format}" == 'archive' ]]; then break; fi
    if [[ "${format}" == 'snapshot' ]] || ((${#decoders[@]} > 3)); then
      die 78 "${file} is not a backup archive, even after decoding it with ${decoders[*]}" \
        "if it is a bare etcd snapshot, unpack it with ${decoders[0]} -d and use the resulting file"
    fi
    require_decoder "${file}" "${format}"
    decoders+=("${format}")
    status=0
    error=$({ decode_backup "${decoders[@]}" <"${file}" | head -c 16M >"${directory}/head.tar"; } 2>&1) || status=$?
    size=$(get_file_size "${directory}/head.tar")
    # After 16 MiB, head closes the pipe, which makes the decoding program fail. So ignore an error at that size.
    if ((size == 16 * 1024 * 1024 || (status == 0 && size > 0))); then continue; fi
    is_decoder_result_conclusive "${status}" "${error}" || report_program_failure "${format}" "${status}" "${error}"
    if [[ "${format}" != 'age' ]] || ((size > 0)); then
      reject_backup "${file}" "is truncated or damaged: ${error//$'\n'/ }"
    fi
    die 78 "cannot decrypt ${file} with ${OPTIONS[--identity]} (${error%%$'\n'*})" \
      'use a private key that matches before.recipients; if this key already matches, the backup is truncated or damaged'
  done
  echo "${decoders[*]}" >"${directory}/decoders"
}

# Writes the etcd snapshot in a backup archive to standard output. `directory` is where open_backup has unpacked the
# archive's other files.
stream_snapshot() {
  local file="$1" directory="$2"
  local -a decoders
  # With --ignore-zeros, tar reads to the very end, so age gets to authenticate all of the file.
  local -a extract=(tar -xO --blocking-factor 160 --read-full-records --ignore-zeros -f - snapshot.db)
  read -ra decoders <"${directory}/decoders"
  if ((${#decoders[@]} > 0)); then
    decode_backup "${decoders[@]}" <"${file}" | "${extract[@]}"
  else
    "${extract[@]}" <"${file}"
  fi
}
