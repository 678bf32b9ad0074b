// Package recipes tests zebu's package recipes together with Apache Curator and kazoo, and on
// failing ensembles.
package recipes
