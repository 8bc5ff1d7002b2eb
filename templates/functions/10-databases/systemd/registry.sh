# Postgres comes from packages, so no update needs a registry.

require_registry_for_spec_images() { :; }

require_registry_for_node_images() { :; }
