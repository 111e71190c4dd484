package cluster

import "testing"

// Only a generation that has lost a worker is marked, and only once all coordinators word the event in the same way.
func TestStartEvent(t *testing.T) {
	w1, w2 := Member{Worker: "w1"}, Member{Worker: "w2"}
	for name, c := range map[string]struct {
		version uint32
		start   Start
		want    string
		marked  bool
	}{
		"lost":      {8, Start{Members: []Member{w1}, Reason: "w2 is lost"}, "w1: w2 is lost; training continues without w2", true},
		"restarted": {8, Start{Members: []Member{w1, w2}, Reason: "w2 restarted", Died: []string{"w2"}}, "w1 w2: w2 restarted; training continues", true},
		"balanced":  {8, Start{Members: []Member{w2, w1}, Reason: "lanes move"}, "w2 w1: lanes move", false},
		"old log":   {7, Start{Members: []Member{w1}, Reason: "w2 is lost"}, "w1: w2 is lost", false},
	} {
		j := &Job{Phase: Running, Members: []Member{w1, w2}, Reached: Cursor{Epoch: 2, Step: 3}}
		j.StepsPerEpoch, c.start.Generation = 10, 2
		e := j.startEvent(&State{logVersion: c.version}, Command{}, &c.start)
		if e.Message != "generation 2: "+c.want || (e.Step != nil) != c.marked || c.marked && *e.Step != 23 {
			t.Errorf("%s: %+v", name, e)
		}
	}
}

func TestOldLogsCountEpochsFromZero(t *testing.T) {
	for version, want := range map[uint32]string{7: "epoch 0 step 3", 8: "epoch 1 step 3"} {
		if got := (&State{logVersion: version}).position(Cursor{Step: 3}); got != want {
			t.Errorf("version %d: %q, want %q", version, got, want)
		}
	}
}

// A job that stops early saves its last checkpoint with the cursor past all of its epochs.
func TestLastCheckpointNamesNoEpoch(t *testing.T) {
	j := &Job{}
	j.Epochs = 60
	for at, want := range map[Cursor]string{{Epoch: 2}: "the end of epoch 2", {Epoch: 60}: "the end of training"} {
		if got := j.checkpointPosition(&State{logVersion: userEventsVersion}, at); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
