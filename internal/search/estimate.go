package search

import (
	"maps"
	"math"
	"slices"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
)

// EstimateImportances computes [Search.Importances] from the recorded runs of a search, and returns how many of its
// trials have finished. It serves a search that has recorded no importances, because it has not ended or because
// release 0.11 or earlier ran it.
//
// Runs do not record the search space, so the values that the trials have tried take its place. The result therefore
// only approximates what `lockstep tune` prints.
func EstimateImportances(recorded []runs.Summary) (_ []Importance, finished int) {
	// The baseline has number 0. It is not a point of the search space.
	done := slices.DeleteFunc(slices.Clone(recorded), func(r runs.Summary) bool { return r.Trial.Number == 0 || !r.Trial.Done })
	slices.SortFunc(done, func(a, b runs.Summary) int { return a.Trial.Number - b.Trial.Number })

	trials, paths := make([]Trial, len(done)), map[string]string{}
	for i, r := range done {
		trials[i].Done, trials[i].Result = true, Objective{Maximize: r.Trial.Maximize}.Signed(r.Trial.Result)
		maps.Copy(paths, r.Overrides)
	}

	var s Search
	for _, path := range slices.Sorted(maps.Keys(paths)) {
		values := make([]string, len(done))
		for i, r := range done {
			values[i] = r.Overrides[path]
		}
		field, places := triedField(path, values)
		if len(field.Values) == 1 {
			continue // The user has set this field for the whole search.
		}

		s.Fields = append(s.Fields, field)
		for i, place := range places {
			trials[i].Places = append(trials[i].Places, place)
		}
	}
	return s.Importances(trials, 0), len(trials)
}

// triedField returns a hyperparameter that covers the values of some trials, and the position of each value in it. It
// is a range if the values are numbers that mostly differ, and a list otherwise.
func triedField(path string, values []string) (f Field, places []float64) {
	f.Path = path
	distinct := slices.Compact(slices.Sorted(slices.Values(values)))

	var numbers []float64
	for _, text := range values {
		if v, err := strconv.ParseFloat(text, 64); err == nil && !math.IsNaN(v) && !math.IsInf(v, 0) {
			numbers = append(numbers, v)
		}
	}
	sorted := slices.Sorted(slices.Values(numbers))

	if len(numbers) < len(values) || 2*len(distinct) <= len(values) || sorted[0] == sorted[len(sorted)-1] {
		for _, text := range distinct {
			f.Values = append(f.Values, literal(text))
		}
		for _, text := range values {
			places = append(places, (float64(slices.Index(distinct, text))+0.5)/float64(len(distinct)))
		}
		return f, places
	}

	// Values on a log scale span more than a factor of ten, and crowd at the low end.
	f.From, f.To = sorted[0], sorted[len(sorted)-1]
	f.Log = f.From > 0 && f.To > 10*f.From && sorted[len(sorted)/2] < f.To/4
	for _, v := range numbers {
		places = append(places, f.placeOf(v))
	}
	return f, places
}
