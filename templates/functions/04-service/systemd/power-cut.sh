# Exits unless systemd's configuration is writable. Only the Swarm version of this function also checks the clock.
require_working_disk_and_clock() { require_writable_directory /etc/systemd/system; }
