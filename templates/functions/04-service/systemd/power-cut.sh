# Exits unless systemd's configuration is writable.
require_working_disk_and_clock() { require_writable_directory /etc/systemd/system; }
