// Package recipes tests zebu's package recipes together with Apache Curator and kazoo, and on
// failing ensembles.
//
// This package only tests zebu, and is not meant for other modules.
package recipes
