// Package dist contains the files that are distributed with zebu: replacements for ZooKeeper's
// scripts, the files of the Linux packages and the image, the Helm chart, a dashboard and alert
// rules. Its only Go code is tests. The separate module in release builds the packages.
package dist
