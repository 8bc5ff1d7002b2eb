# Copies standard input. For an operator who came through sudo, it puts sudo before each command that needs root, so
# that advice can be pasted. Errors and progress reports only name commands.
add_sudo() {
  local commands='bash [^ 0-9-]|journalctl |fuser |ss -|ssh [^ ]+ true|ip (address|route) add '
  commands+="|$(get_service_commands)" || return
  commands+='|chmod [0-7]|install -D |rm -r?f |tee -'
  if [[ -z "${SUDO_USER:-}" ]]; then
    cat
  else
    sed -E "/^(ERROR|Retrying|Waiting)/! s/(^|[ (\"])(sudo )?(${commands})/\\1sudo \\3/g"
  fi
}
