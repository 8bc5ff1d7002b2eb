# Exits unless systemd's configuration is writable. Only the Swarm version of this function also checks the clock.
require_usable_machine() { require_writable_directory /etc/systemd/system; }
