package cluster

import (
	"testing"
)

func TestUsableBy(t *testing.T) {
	s, id := running(t) // on w1 and w2
	s.jobs[id].Cost.Bytes = minLinkBytes
	must(t, s, &Calibrate{Job: id, Calibration: Calibration{BitsPerSecond: 9e9, LinkAt: startOf()}})
	must(t, s, &Restrict{User: "ann", Limit: Limit{Workers: new(1)}})
	must(t, s, &Drain{Workers: []string{"w4"}})
	v := View{Now: startOf()}
	for id, labels := range map[string]string{"w1": "rack", "w2": "rack", "w3": "", "w4": "rack"} {
		v.Workers = append(v.Workers, Worker{ID: id, Address: id + ":1", Labels: labels})
	}

	for _, c := range []struct {
		user, labels string
		workers      int
		rate         float64
	}{{"bob", "", 3, 0}, {"bob", "rack", 2, 9e9}, {"bob", "other", 0, 0}, {"ann", "", 1, 0}} {
		if u := UsableBy(s, v, c.user, c.labels); len(u.Workers) != c.workers || u.BitsPerSecond != c.rate {
			t.Errorf("%+v: got %d workers at %g bit/s", c, len(u.Workers), u.BitsPerSecond)
		}
	}
}
