// Package report writes an HTML page about runs of package lab. The page has tables of the
// measures, sentences about the differences between the protocols, and a space-time diagram for
// each scenario (Lamport, "Time, Clocks, and the Ordering of Events in a Distributed System",
// 1978). The diagram shows all protocols below each other, as close-ups or with one time axis.
//
// The page is a single file that needs no network. Everything that can be read works without
// JavaScript: tables, sentences, results of writes, the cost model. Only the diagrams need the
// scripts in assets, which are joined in the order of [scripts]. They read the events from
// compressed data in the page (pack.go). The same input gives the same bytes.
//
// The live page of `zebu lab serve` uses the same scripts and styles; see [Assets].
package report
