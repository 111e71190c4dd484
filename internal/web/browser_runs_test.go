//go:build browser

package web

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/tracking/jobjson"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// Also the narrow list has each run's name, state and owner as legible text.
func TestBrowserListsOwnersAndStates(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	var want []string
	for state := pb.JobState(1); int(state) < len(pb.JobState_name); state++ {
		j := &pb.Job{Id: fmt.Sprint("customers-", int(state)), Owner: "anna", State: state, Epochs: 2, StepsPerEpoch: 1, Cursor: &pb.Cursor{Epoch: 1},
			History: []*pb.EpochResult{{ValidationLoss: new(0.5), ValidationMetrics: map[string]float64{"accuracy": 0.875}}}}
		r, err := s.Begin(runs.Run{ID: j.Id})
		if err == nil {
			defer r.Close(nil, "")
			err = r.Update(j, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, j.Id+jobjson.State(state)+"( 50 %)?anna")
	}
	b := open(t, Config{Runs: s})
	for _, width := range []int{1280, 800, 390} {
		b.check(b.Emulate(width, 800, false))
		for _, row := range want {
			b.wait(`/` + row + `/.test(document.querySelector('.compact')?.textContent)`)
		}
		b.wait(`[...document.querySelectorAll('.runs .state')].every((e) => e.offsetWidth > 25)`)
		b.wait(`[...document.querySelectorAll('.runs .scroll, .runs td:not(.check)')].every((e) => e.scrollWidth <= e.clientWidth)`)
		b.wait(`document.documentElement.scrollWidth <= innerWidth`)
	}
}

func TestBrowserHidesEarlierCheckpoints(t *testing.T) {
	tier.Browser(t) // a later skip would leave the run open
	var events []*pb.Event
	log := func(format string, args ...any) {
		events = append(events, &pb.Event{At: timestamppb.New(time.Unix(int64(len(events)), 0)), Message: fmt.Sprintf(format, args...)})
	}
	log("submitted")
	for epoch := range 50 {
		log("checkpoint at epoch %d step 0 registered, sha256 0123456789ab, 100 bytes", epoch)
		log("checkpoint at epoch %d step 0 is durable", epoch)
		if epoch == 20 {
			log("checkpoint at epoch 20 step 0 given up: its workers [w1] are absent or have lost it")
		}
	}
	s, j := runs.Store{Dir: t.TempDir()}, &pb.Job{Id: "a", State: pb.JobState_JOB_STATE_RUNNING}
	r, err := s.Begin(runs.Run{ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	r.Log(events)
	if err := r.Update(j, nil); err != nil {
		t.Fatal(errors.Join(err, r.Close(nil, "")))
	}
	b := open(t, Config{Runs: s})
	b.run(`location.hash = '#/run/a'; var listed = () => [...document.querySelectorAll('.events td')].map((e) => e.textContent)`)
	b.wait(`listed().length === 3 && /^submitted.*given up.*epoch 49 step 0 is durable$/.test(listed().join())`)
	b.wait(`document.querySelector('.events label').textContent === ' Show 99 earlier routine events'`)
	b.run(`document.querySelector('.events label').click()`)
	b.wait(`listed().length === 102`)
	log("w1 is lost") // a full log drops an event for each new one
	b.check(r.Close(events[1:], ""))
	b.wait(`listed().length === 102 && listed().at(-1) === 'w1 is lost'`)
}

func TestBrowserMarksTheLossOfAWorker(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	r, err := s.Begin(runs.Run{ID: "a"})
	if err != nil {
		t.Fatal(err)
	}
	steps := []*pb.StepPoint{{GlobalStep: 1, Loss: 2}, {GlobalStep: 3, Loss: 1}}
	events := []*pb.Event{{Message: "w2 is lost", Step: new(int64(2))}}
	if err := errors.Join(r.Update(&pb.Job{Id: "a", State: pb.JobState_JOB_STATE_RUNNING}, steps), r.Close(events, "")); err != nil {
		t.Fatal(err)
	}

	b := open(t, Config{Runs: s})
	b.run(`location.hash = '#/run/a'`)
	b.wait(`document.querySelector('.legend')?.textContent.includes('a worker left') && document.querySelector('canvas[aria-label]') !== null`)
	// Half of the 50 key presses that cross the chart move the cursor to step 2.
	b.run(`for (let i = 0; i < 25; i++) document.querySelector('canvas').dispatchEvent(new KeyboardEvent('keydown', { key: 'ArrowRight' }))`)
	b.wait(`document.querySelector('.tip').textContent.includes('w2 is lost')`)
}
