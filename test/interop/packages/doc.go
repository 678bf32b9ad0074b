// Package packages tests the results of "make packages" as their users use them.
//
// Only "make test-packages" runs all these tests, because they need root on Debian and install the
// .deb on this machine. They remove it and its user afterwards.
package packages
