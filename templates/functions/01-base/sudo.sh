# Copies a message from standard input. If the operator used sudo, puts sudo before each command that needs root, ready
# to paste. Error and progress lines stay unchanged, because the commands in them are not meant to be run.
add_sudo() {
  local commands='bash [^ 0-9-]|journalctl |fuser |kill [0-9]|ss -|ssh [^ ]+ true|ip (address|route) add '
  commands+="|$(get_service_command_pattern)" || return
  commands+='|chmod [0-7]|install -D |mv /|rm -r?f |tar -x|tee -'
  if [[ -z "${SUDO_USER:-}" ]]; then
    cat
  else
    # Temporarily replace the spaces in quoted paths, so that no part of a path is mistaken for a command.
    sed -E -e ':hide' -e "s|( '/[^' ]*) ([^']*')|\\1\\x01\\2|; t hide" \
      -e "/^(ERROR|Retrying|Waiting)/! s#(^|[ (\"])(sudo )?(${commands})#\\1sudo \\3#g" -e 's/\x01/ /g'
  fi
}
