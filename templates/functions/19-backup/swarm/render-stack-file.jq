# Converts the output of "docker service inspect" to a stack file for $stack. Fails if a service uses secrets
# or configs, because those are lost with the Swarm. The network and the number of replicas are not read: the
# Control Plane always runs as one replica on the host network.

# Quotes a value for YAML. Doubles each $, so that Docker does not expand it as a variable.
def quote: tojson | split("$") | join("$$");
# `field` prints the YAML line NAME: VALUE, and `list` prints a YAML list. Both skip an empty value.
def field($indent; $name): values | select(. != [] and . != {}) | "\($indent)\($name): \(quote)";
def list($indent; $name): select(length > 0) | "\($indent)\($name):", (.[] | "\($indent)  - \(quote)");
def non_docker_labels: (. // {}) | with_entries(select(.key | startswith("com.docker.stack.") | not));

# Returns the image that the service is running. The label com.docker.stack.image is not enough, because
# "docker service update" does not change it. If Docker has appended a digest, this removes the digest, which
# an image from "docker load" would not match. A tag without a version, such as latest, keeps its digest.
def image: .Labels."com.docker.stack.image" as $deployed | .TaskTemplate.ContainerSpec.Image
  | if . == $deployed then . else sub("(?<tag>:[^:/@]*[0-9][^:/@]*)@.*"; .tag) end;

# Leaves out the /plan-recovery mount. That mount is the start guard of one recovery, so it does not belong in
# a stack file.
def volume: select(.Target != "/plan-recovery")
  | {type: .Type, source: .Source, target: .Target, read_only: .ReadOnly}
    + if .BindOptions.Propagation then {bind: {propagation: .BindOptions.Propagation}} else {} end
  | with_entries(select(.value != null));

# Prints the lines of the stack file for one service.
def service: .TaskTemplate.ContainerSpec as $container
  | if ($container.Secrets + $container.Configs | length) > 0 then error("secrets or configs") else . end
  | "  \(.Name | ltrimstr($stack + "_") | quote):",
    (image | field("    "; "image")),
    ($container
      | (.Command | field("    "; "entrypoint")), (.Args | field("    "; "command")),
        (.User | field("    "; "user")), (.Dir | field("    "; "working_dir")),
        (.Hostname | field("    "; "hostname")), (.Labels | non_docker_labels | field("    "; "labels")),
        (.CapabilityAdd | field("    "; "cap_add")), (.CapabilityDrop | field("    "; "cap_drop")),
        (.DNSConfig.Nameservers | field("    "; "dns")), (.DNSConfig.Search | field("    "; "dns_search")),
        ([.Hosts[]? | split(" ") | "\(.[1:][]):\(.[0])"] | list("    "; "extra_hosts")),
        (.Env | list("    "; "environment")), ([.Mounts[]? | volume] | list("    "; "volumes"))),
    "    networks: [host]", "    deploy:", "      placement:",
    (.TaskTemplate.Placement.Constraints // error("no placement") | list("        "; "constraints"));

"version: \"3.8\"", "services:", (.[].Spec | service),
"networks:", "  host:", "    name: host", "    external: true",
([.[].Spec.TaskTemplate.ContainerSpec.Mounts[]? | select(.Type == "volume") | .Source | values | {(.): {name: .}}]
  | add | field(""; "volumes"))
