# A ZooKeeper ensemble on three nodes. Each needs Debian's package `zookeeper`, and an agent that runs as root.
# Other apps reach it at ${service.zk}, with `external: [zk]`.
app: zk
sandbox: false
groups:
  zk:
    size: 3
    placement: {spread: node}
    port: 2181
    data: [state]
    environment: {MEMBERS: "${members.zk}"}
    command:
      - bash
      - -ec
      - |
        echo "$SLOT" >state/myid
        printf '%s\n' dataDir=state tickTime=1000 initLimit=10 syncLimit=5 admin.enableServer=false \
          "clientPortAddress=$ADDRESS" "clientPort=$PORT" >state/zoo.cfg
        # The others have addresses that never change. It listens on that of its node.
        tr , '\n' <<<"$MEMBERS" | sed "$(($SLOT + 1))c $ADDRESS" | nl -v 0 -w 1 -s = | sed 's/.*/server.&:2888:3888/' >>state/zoo.cfg
        exec java -Xmx256m -cp /usr/share/java/zookeeper.jar org.apache.zookeeper.server.quorum.QuorumPeerMain state/zoo.cfg
    # It answers with its mode only as part of a quorum.
    check: {script: [bash, -c, 'exec 3<>"/dev/tcp/$ADDRESS/$PORT" && echo srvr >&3 && grep ^Mode <&3']}
    grace: 2m
    update: {health_within: 2m}
