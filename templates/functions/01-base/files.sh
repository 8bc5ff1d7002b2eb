# Reads the attributes of files, and flushes them to disk, without touching any other file system.
#
# Problem: the outage may have made a network share unreachable, and every access to that share then blocks. In uutils
# (the Rust coreutils), `df`, `sync FILE` and older versions of `stat FILE` access every mounted file system.
# Rule: the scripts use these functions in place of those three commands.

# Prints attributes of a file, in a format of find -printf. Follows symbolic links.
get_file_attributes() {
  local format="$1" files=("${@:2}")
  find -L "${files[@]}" -maxdepth 0 -printf "${format}\n"
}

get_file_size() { get_file_attributes %s "$1"; }

# Prints the Unix time at which a file was last modified.
get_modification_time() { get_file_attributes %Ts "$1"; }

# Prints the KiB that are available in the file system of a path.
get_free_space() { measure_file_system %a "$1"; }

# Prints the size of the file system of a path, in KiB.
get_disk_size() { measure_file_system %b "$1"; }

# Prints the free or total space of a path's file system, in KiB. The first argument is a `stat -f` format: %a or %b.
measure_file_system() {
  local field="$1" path="$2"
  local answer
  answer=$(stat -f -c "${field} %S" -- "${path}") || return
  echo "$((${answer% *} * ${answer#* } / 1024))"
}

# Flushes the contents of files, or the entries of directories, so that they survive a power cut.
flush_to_disk() { with_timeout 600 sync --data -- "$@"; }

flush_tree_to_disk() {
  local directory="$1"
  with_timeout 600 find "${directory}" -exec sync --data -- '{}' +
}
