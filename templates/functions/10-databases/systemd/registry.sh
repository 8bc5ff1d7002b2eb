# On systemd, Postgres is installed from packages, so there is no image registry to check.

require_registry_for_spec_images() { :; }

require_registry_for_node_images() { :; }
