package main

import (
	"net"

	connections "zebu/internal/tool/connect"
	"zebu/internal/tool/ui"
)

func absolute(path string) string { return ui.AbsPath(path) }

func connectString(host string, addr net.Addr) string { return connections.Address(host, addr) }
