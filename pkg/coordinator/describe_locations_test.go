package coordinator

import (
	"fmt"
	"strings"
	"testing"
)

func TestPlacesOfRecentJobsAreFoundOnce(t *testing.T) {
	locations := locationCache{lock: make(chan struct{}, 1)}
	ask := func(job int, examination string, wantSearch bool) {
		t.Helper()
		want, searched := fmt.Sprint(job, examination), false
		got, err := locations.get(t.Context(), fmt.Sprint(job), []byte(examination), func() ([]byte, error) {
			searched = true
			return []byte(want), nil
		})
		if err != nil || string(got) != want || searched != wantSearch {
			t.Errorf("%.9s: got %.9q, %v; searched: %t", want, got, err, searched)
		}
	}
	for i := range 2 * maxCachedLocations {
		ask(i%maxCachedLocations, "a", i < maxCachedLocations)
	}
	ask(1, "b", true)
	ask(0, "a", true) // the oldest has made room
	large := strings.Repeat("c", maxCachedLocationBytes)
	ask(0, large, true)
	ask(0, large, false)
	ask(0, "d", true)
	ask(0, large, true)
}
