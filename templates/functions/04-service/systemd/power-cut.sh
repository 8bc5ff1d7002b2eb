# Exits unless systemd's configuration is writable.
require_usable_machine() { require_writable_directory /etc/systemd/system; }
