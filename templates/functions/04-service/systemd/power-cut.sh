# Requires that systemd's configuration is writable.
require_sound_machine() { require_writable_directory /etc/systemd/system; }
