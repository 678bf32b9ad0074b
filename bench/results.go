package main

import (
	"math"
	"slices"
	"strings"
)

// results has what the trials of a benchmark have measured.
type results struct {
	samples  map[resultKey][]float64 // in the order of their measurement
	loads    map[resultKey]*Result   // the sum of all rounds
	failures []string                // of trials that went on
}

type resultKey struct{ system, key string }

func newResults() *results {
	return &results{samples: map[resultKey][]float64{}, loads: map[resultKey]*Result{}}
}

func (r *results) addSample(system, key string, value float64) {
	k := resultKey{system, key}
	r.samples[k] = append(r.samples[k], value)
}

func (r *results) addLoad(system, key string, res *Result) {
	k := resultKey{system, key}
	if r.loads[k] == nil {
		r.loads[k] = new(Result)
	}
	r.loads[k].Merge(res)
}

// addFailure keeps only the first line, because the others may be a server's log.
func (r *results) addFailure(err error) {
	line, _, _ := strings.Cut(err.Error(), "\n")
	r.failures = append(r.failures, line)
}

func (r *results) isEmpty() bool { return len(r.samples) == 0 && len(r.loads) == 0 }

// figure computes a number from the results of a system. It returns NaN if nothing was measured.
type figure func(r *results, system string) float64

func ofSamples(key string, summary func([]float64) float64) figure {
	return func(r *results, system string) float64 {
		if samples := r.samples[resultKey{system, key}]; len(samples) > 0 {
			return summary(samples)
		}
		return math.NaN()
	}
}

func medianOf(key string) figure { return ofSamples(key, median) }

func maxOf(key string) figure { return ofSamples(key, slices.Max) }

func lastOf(key string) figure {
	return ofSamples(key, func(samples []float64) float64 { return samples[len(samples)-1] })
}

// median returns the median, or NaN if there are no values.
func median(v []float64) float64 {
	if len(v) == 0 {
		return math.NaN()
	}
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// ofLoad returns a figure of all rounds of a load together. A median would leave out the rounds in
// which a server collects garbage or merges tables.
func ofLoad(key string, of func(*Result) float64) figure {
	return func(r *results, system string) float64 {
		if sum := r.loads[resultKey{system, key}]; sum != nil {
			return of(sum)
		}
		return math.NaN()
	}
}

func serverCPU(r *Result) float64 { return r.perOp(r.ServerCPU) }
func p50(r *Result) float64       { return millis(r.Latency.Quantile(.5)) }
func p99(r *Result) float64       { return millis(r.Latency.Quantile(.99)) }
