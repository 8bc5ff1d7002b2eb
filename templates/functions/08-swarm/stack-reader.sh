# Reads stack files with awk, because hosts have no YAML tool and Docker 20.10 has no "stack config". The parser may
# miss values in unusual YAML. That never blocks a recovery, because only the values that it finds are checked.

# Flattens a stack file into one line per value: a path such as /services/host-1/image, a tab, and the value. All items
# of a list have the same path. YAML aliases are resolved, and each variable is replaced with its default.
read_stack_file() {
  local file="$1"
  awk '
    function get_path(   level, path) {
      for (level = 1; level <= depth; level++) if (keys[level] != "<<") path = path "/" keys[level]
      return path
    }
    function take(size,   token) { token = substr(rest, 1, size); rest = substr(rest, size + 1); return token }
    function add(path, value, merged_key) { paths[++count] = path; values[count] = value; merged[count] = merged_key }
    function is_overridden(entry) { return merged[entry] in explicit }
    function add_alias(anchor,   last, entry, tail, parts) {
      last = count
      for (entry = 1; entry <= last; entry++) {
        if (index(paths[entry] "/", anchor "/") != 1 || is_overridden(entry)) continue
        tail = substr(paths[entry], length(anchor) + 1)
        split(tail, parts, "/")
        add(get_path() tail, values[entry], keys[depth] == "<<" ? get_path() "/" parts[2] : "-")
      }
    }
    function add_key(key) {
      while (!flow && depth && columns[depth] >= column) depth--
      keys[++depth] = key; columns[depth] = column; explicit[get_path()]
    }
    function take_scalar(   text) {
      if (match(rest, /^"([^"\\]|\\.)*"/)) { text = take(RLENGTH); gsub(/\\"/, "\"", text) }
      else if (match(rest, /^\047([^\047]|\047\047)*\047/)) { text = take(RLENGTH); gsub(/\047\047/, "\047", text) }
      else {
        match(rest " ", flow ? "[],}]|:[ \t]|[ \t]#| $" : ":[ \t]|[ \t]#| $")
        text = take(RSTART > 1 ? RSTART - 1 : 1)
        sub(/[ \t]+$/, "", text)
        return text
      }
      return substr(text, 2, length(text) - 2)
    }
    function interpolate(text,   result, found) {
      while (match(text, /\$\$|\$\{[A-Za-z0-9_]+:?[-+][^}]*\}/)) {
        found = substr(text, RSTART + 1, RLENGTH - 1)
        result = result substr(text, 1, RSTART - 1)
        text = substr(text, RSTART + RLENGTH)
        if (found == "$") result = result found
        else if (sub(/^\{[A-Za-z0-9_]+:?-/, "", found)) result = result substr(found, 1, length(found) - 1)
      }
      return result text
    }

    { sub(/\r$/, ""); rest = $0 }
    /^(---|[ \t]*$)/ || (text_column && match($0, /[^ ]/) > text_column) { next }
    {
      text_column = 0
      while (match(rest, /[^ \t]/)) {
        take(RSTART - 1)
        column = length($0) - length(rest) + 1
        if (rest ~ /^#/) next
        if (!flow && rest ~ /^[|>]/) { text_column = columns[depth]; next }
        if (!flow && rest ~ /^-( |$)/) { take(1); while (depth && columns[depth] > column) depth-- }
        else if (rest ~ /^[[{]/) { take(1); flow_depths[++flow] = depth }
        else if (flow && rest ~ /^[]},]/) { depth = flow_depths[flow]; if (take(1) != ",") flow-- }
        else if (match(rest, /^&[^ \t]+/)) anchors[substr(take(RLENGTH), 2)] = get_path()
        else if (match(rest, /^\*[^] \t,}]+/)) add_alias(anchors[substr(take(RLENGTH), 2)])
        else {
          scalar = take_scalar()
          if (sub(/^ *:/, "", rest)) add_key(scalar); else add(get_path(), interpolate(scalar), "-")
        }
      }
    }
    END { for (entry = 1; entry <= count; entry++) if (!is_overridden(entry)) print paths[entry] "\t" values[entry] }
  ' "${file}"
}

# Succeeds if a stack file uses an environment variable that has no default.
has_stack_variables() {
  local file="$1"
  has_match -E '^([^#$]|[$][$]|[$]\{\w+:?[-+])*[$](\{\w+(\}|:?[?])|[A-Za-z_])' -- "${file}"
}

# The functions below take the output of read_stack_file.

# Prints each value of a parsed stack file whose path matches an extended regular expression. A path looks like
# /services/host-1/image.
get_stack_values() {
  local stack="$1" pattern="$2"
  awk -F '\t' -v pattern="^${pattern}\$" '$1 ~ pattern { print $2 }' <<<"${stack}"
}

# Prints the image of a service, by default this host's.
get_stack_image() {
  local stack="$1" service="${2:-${SERVICE}}"
  get_stack_values "${stack}" "/services/${service#"${STACK}_"}/image" | tail -n 1
}

# Converts each path on standard input to an absolute path. Relative paths start at the directory of the deployed stack
# file.
resolve_stack_paths() {
  local path
  while IFS= read -r path; do
    if [[ "${path}" != /* ]]; then path="${STACK_PATH%/*}/${path}"; fi
    realpath --canonicalize-missing --no-symlinks -- "${path}"
  done
}

# Prints the env files, secrets and configs that a stack file refers to. "docker stack deploy" needs them all.
list_files_needed_by_stack() {
  local stack="$1"
  get_stack_values "${stack}" '/(services/[^/]+/env_file|(secrets|configs)/[^/]+/file)' | resolve_stack_paths | sort -u
}

# Prints the paths on the host that this host's service mounts. Named volumes are left out.
list_stack_mounts() {
  local stack="$1"
  {
    get_stack_values "${stack}" "/services/${STACK_SERVICE}/volumes" | sed -n 's/:.*//p'
    get_stack_values "${stack}" "/services/${STACK_SERVICE}/volumes/source"
  } | sed -n '/^[./]/p' | resolve_stack_paths
}

# Prints KIND NAME for each secret, config and network that a service uses, but that the stack does not create.
list_stack_external_resources() {
  local stack="$1"
  awk -F '\t' '
    { split($1, key, "/"); object = key[2] " " key[3] }
    key[2] == "services" { used[key[4] " " $2]; used[key[4] " " key[5]] }
    key[2] !~ /^(secrets|configs|networks)$/ { next }
    key[4] == "external" && $2 != "false" { external[object] = key[3] }
    key[4] == "name" || key[5] == "name" { names[object] = $2 }
    END {
      for (object in external) {
        name = (object in names) ? names[object] : external[object]
        if (object in used) print substr(object, 1, index(object, " ") - 2), name
      }
    }' <<<"${stack}" | sed -E '/^network (host|bridge|none)$/d' | sort
}

# Prints NAME=VALUE for the variables of this host's service. If a name appears twice, the later value applies.
list_stack_environment() {
  local stack="$1"
  local paths path file
  paths=$(get_stack_values "${stack}" "/services/${STACK_SERVICE}/env_file" | resolve_stack_paths)
  while IFS= read -r path; do
    if [[ -n "${path}" ]] && file=$(find_file_locally_or_in_backup "${path}"); then awk '{ sub(/\r$/, "") } /^[^#]+=/' "${file}"; fi
  done <<<"${paths}"
  awk -F '\t' -v path="/services/${STACK_SERVICE}/environment" '
    $1 == path { print $2 }
    index($1, path "/") == 1 { print substr($1, length(path) + 2) "=" $2 }' <<<"${stack}"
}
