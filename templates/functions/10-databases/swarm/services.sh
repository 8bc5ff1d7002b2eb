# On Swarm, a PostgREST, MCP or RAG server runs from an image, so its host needs no package.

list_missing_service_packages() { :; }

require_service_packages() { :; }
