# Postgres comes from packages, so no update needs a registry.

require_spec_images() { :; }

require_node_images() { :; }
