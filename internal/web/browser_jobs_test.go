//go:build browser

package web

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestBrowserSaysThatAJobWasDeleted(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	record(t, s, "a", "digits", 0.75)
	var deleted atomic.Bool
	b := open(t, Config{Runs: s, Cluster: cluster{nil}, Deleted: func(context.Context, string) bool { return deleted.Load() },
		Model: func(context.Context, string, bool, func(int64) io.Writer) error { return errors.New("it was deleted") }})
	b.expected = append(b.expected, "status of 404")
	b.run(`location.hash = '#/run/a'`)
	b.clickButton("Download the model")
	b.shows(".buttons", "it was deleted")

	deleted.Store(true)
	b.reloadPage()
	b.shows(".buttons", "The cluster has deleted this job")
	b.wait(`!document.querySelector('.buttons').textContent.includes('Download')`)
}

// The job keeps waiting, so no news about it arrives.
func TestBrowserKeepsAWaitingJobUsable(t *testing.T) {
	s := runs.Store{Dir: t.TempDir()}
	b := open(t, Config{Runs: s, Cluster: cluster{make(chan string, 1)}})
	r, err := s.Begin(runs.Run{ID: "a"})
	b.check(err)
	defer r.Close(nil, "")
	b.check(r.Update(&pb.Job{Id: "a", State: pb.JobState_JOB_STATE_WAITING, Reason: "no workers", SubmittedAt: timestamppb.Now()}, nil))

	b.run(`location.hash = '#/run/a'`)
	b.clickButton("Resume")
	b.shows(".buttons", `still "waiting": no workers`)
	b.wait(`!document.querySelector('.buttons :disabled') && document.querySelector('.results time').textContent.endsWith(' s ago')`)

	b.check(b.Emulate(360, 640, false))
	b.run(`location.hash = '#/cluster'`)
	b.wait(`document.querySelector('.workers')`)
	b.run(`var tables = [...document.querySelectorAll('.wide')]; tables[0].querySelector('a').focus(); for (const e of tables) e.scrollLeft = 40`)
	b.check(r.Update(&pb.Job{Id: "a", State: pb.JobState_JOB_STATE_QUEUED, Reason: "waiting for its turn"}, nil))
	b.wait(`tables.every((e) => !e.isConnected)`)
	b.wait(`document.activeElement.textContent === 'a' && [...document.querySelectorAll('.wide')].every((e) => e.scrollLeft === 40)`)
}
