// Package discovery tests zebu's discovery with the programs for which it is made: Consul's client
// library, dig, HAProxy and Prometheus. Services register through Apache Curator, Dubbo, Spring
// Cloud and package recipes. It is a separate module, so that zebu does not depend on Consul's
// library.
package discovery
