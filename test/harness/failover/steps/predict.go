package steps

import (
	"cmp"
	"fmt"
	"slices"

	"zebu/lab"
)

// Predict runs the scenario in the lab, and returns the value of each row. As on real servers, the
// run lasts until the last request has ended.
func (s Scenario) Predict(system string, seed uint64) ([]float64, error) {
	sc := *s.Scenario
	sc.Groups = slices.Clone(sc.Groups)
	for i, g := range sc.Groups {
		sc.Groups[i].Until = cmp.Or(g.Until, s.Duration)
		sc.Duration = max(sc.Duration, s.Duration+cmp.Or(g.Timeout, lab.Second)+lab.Second)
	}
	sc.SkipUntil = sc.Duration
	r, err := lab.Execute(&sc, system, seed, true)
	if err != nil {
		return nil, err
	}
	if len(r.Violations) > 0 {
		return nil, fmt.Errorf("%s, %s, seed %d: %s", s.Name, system, seed, r.Violations[0])
	}
	refused := lab.Aggregate([]lab.Run{*r}).Refused
	return s.Judge(Outcome{r.Commands, r.Measures.Leaders > 0, len(refused)}), nil
}
