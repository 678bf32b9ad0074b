#!/usr/bin/env bash
# Runs Apache ZooKeeper for test suites that call "zkServer.sh start-foreground zoo.cfg".
# ZOOKEEPER_CLASSPATH has the class path, and SERVER_JVMFLAGS has Java's options.
set -eu
# shellcheck disable=SC2086
exec java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dzebu.peers.level=ERROR ${SERVER_JVMFLAGS:-} -cp "$ZOOKEEPER_CLASSPATH" \
	org.apache.zookeeper.server.quorum.QuorumPeerMain "$2"
