version: "3.8"
services:
  "host-1":
    image: "control-plane:v0.10.0"
    command: ["run"]
    labels: {"team":"dba"}
    extra_hosts:
      - "broker:192.168.104.9"
    environment:
      - "PGEDGE_HOST_ID=host-1"
      - "PGEDGE_MQTT__PASSWORD=a$$b: \"c\" #d"
    volumes:
      - {"type":"bind","source":"/data/my cp","target":"/data/my cp"}
      - {"type":"volume","source":"cache","target":"/cache","read_only":true}
    networks: [host]
    deploy:
      placement:
        constraints:
          - "node.id==node1"
networks:
  host:
    name: host
    external: true
volumes: {"cache":{"name":"cache"}}
