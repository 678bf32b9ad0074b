// Java accepts certificates with negative serial numbers, and some authorities have issued them.

//go:debug x509negativeserial=1

package main
