#!/bin/bash
# Makes the guest a node of Kubernetes. /share has the kubelet, its credentials and zebu's images.
set -euo pipefail

mkdir -p /etc/cni/net.d
rm -f /etc/cni/net.d/*
cat >/etc/cni/net.d/pods.conflist <<END
{"cniVersion": "1.0.0", "name": "pods", "plugins": [{
	"type": "bridge",
	"isDefaultGateway": true,
	"ipam": {"type": "host-local", "subnet": "10.244.0.0/24"}
}]}
END

# Each probe starts the runtime, and crun starts faster than runc.
cat >/etc/containerd/config.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
cni.bin_dir = "/usr/lib/cni"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
runtime_type = "io.containerd.runc.v2"
options.BinaryName = "/usr/bin/crun"
END
sysctl -q net.ipv4.ip_forward=1
systemctl start containerd
export CONTAINERD_NAMESPACE=k8s.io

# The last release and the source can have the same version, so the former gets another tag.
ctr images import /share/released.tar
name=$(ctr images list -q | grep /zebu:)
ctr images tag "$name" "${name%:*}:released"
ctr images import /share/zebu_*.tar

# An image with only sleep takes the place of Kubernetes' pause.
tar -chf layer.tar -C / bin/sleep lib/x86_64-linux-gnu/libc.so.6 lib64/ld-linux-x86-64.so.2
cat >config.json <<END
{
	"os": "linux",
	"architecture": "amd64",
	"config": {"Entrypoint": ["/bin/sleep", "infinity"]},
	"rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum layer.tar | cut -c1-64)"]}
}
END
cat >manifest.json <<END
[{"Config": "config.json", "RepoTags": ["localhost/pause:1"], "Layers": ["layer.tar"]}]
END
tar -c manifest.json config.json layer.tar | ctr images import -

cat >/etc/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: /share/ca.crt}}
authorization: {mode: AlwaysAllow}
cgroupDriver: cgroupfs
clusterDNS: [10.0.2.2]
clusterDomain: cluster.local
localStorageCapacityIsolation: false
makeIPTablesUtilChains: false
runtimeRequestTimeout: 10m
END
systemd-run -u kubelet -E GOGC=400 /share/kubelet --config /etc/kubelet.yaml \
	--kubeconfig /share/super-admin.conf --housekeeping-interval 60s
