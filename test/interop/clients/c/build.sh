#!/bin/bash
# Usage: build.sh CACHE PROGRAM
#
# Builds driver.c with a C client that has OpenSSL and Cyrus SASL. Debian's library has neither, so
# this script compiles the client from Debian's source package, and keeps the result in CACHE. It
# does not need root. It needs the packages libzookeeper-mt-dev, libssl-dev and libsasl2-dev.
set -euo pipefail

version=$(dpkg-query -W -f='${source:Upstream-Version}' libzookeeper-mt-dev)
library=$1/libzookeeper-tls-$version.a
flags=(-DTHREADED -DHAVE_OPENSSL_H -DHAVE_CYRUS_SASL_H -I/usr/include/zookeeper)

# download gets the source package from the Debian mirrors of this machine.
download() {
	local file
	mkdir -p sources lists/partial
	for file in /etc/apt/sources.list /etc/apt/sources.list.d/debian.sources; do
		if [[ -f $file ]]; then
			sed 's/^deb /deb-src /; s/^Types:.*/Types: deb-src/' "$file" >"sources/${file##*/}"
		fi
	done
	local apt=(apt-get -qq -o Acquire::Retries=3 -o "Dir::Cache=$PWD" -o "Dir::State::Lists=$PWD/lists"
		-o Dir::Etc::SourceList=/dev/null -o "Dir::Etc::SourceParts=$PWD/sources")
	"${apt[@]}" update
	"${apt[@]}" source --download-only zookeeper
}

compile() {
	tar -xf "zookeeper_$version.orig.tar.gz" --strip-components=3 --wildcards '*/zookeeper-client-c/src'
	printf '#define HAVE_%s 1\n' POLL {SYS_TIME,SYS_SOCKET,NETINET_IN,ARPA_INET,NETDB,UNISTD,STRING}_H >config.h
	echo '#define FIPS_mode() 0' >>config.h # OpenSSL 3 no longer has this function
	gcc -c -w "${flags[@]}" -D_GNU_SOURCE -DPACKAGE_STRING="\"$version\"" -I. \
		src/{zookeeper,mt_adaptor,zk_hashtable,zk_log,zk_sasl}.c
	ar rcs library.a ./*.o
}

if [[ ! -f $library ]]; then
	mkdir -p "$1"
	work=$(mktemp -d "$1/c-client-XXXXXX")
	trap 'rm -rf "$work"' EXIT
	(
		cd "$work"
		download
		compile
	)
	mv "$work/library.a" "$library"
fi
# The files that do not depend on TLS and SASL come from Debian's library.
gcc -Wall "${flags[@]}" -o "$2" "$(dirname "$0")/driver.c" "$library" -l:libzookeeper_mt.a \
	-lssl -lcrypto -lsasl2 -lpthread -lm
