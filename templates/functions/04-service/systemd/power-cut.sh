# Exits unless systemd's configuration is writable. Unlike its Swarm counterpart, this function has no clock check.
require_usable_machine() { require_writable_directory /etc/systemd/system; }
