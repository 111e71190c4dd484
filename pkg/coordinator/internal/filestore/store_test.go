package filestore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/backupfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestCommitNeedsAQuorum(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1, c2, c3 := g.add("c1", 0, true), g.add("c2", 0, true), g.add("c3", 0, true)
		c3.stop()
		kept, err := c1.commit("first")
		if err != nil || !c2.Blobs.Keeps(kept) {
			t.Errorf("with two of three: %v", err)
		}
		c2.stop()
		orphan, err := c1.commit("second")
		if j, _ := c1.job("job-2"); err == nil || len(j.Blobs()) > 0 {
			t.Errorf("with one of three: %v, and the state names %v", err, j.Blobs())
		}
		for _, leased := range []bool{true, false} {
			if c1.outputs.collect(); c1.Blobs.HasFile(orphan) != leased || !c1.Blobs.HasFile(kept) {
				t.Errorf("leased %v: the store has %v", leased, c1.Blobs.Pinned())
			}
			time.Sleep(leaseTime)
		}
	})
}

func TestNewMemberGetsAllFiles(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 0, true)
		model, err := c1.commit("weights")
		g.must(errors.Join(err, c1.addPatients("anna")))
		c2, small := g.add("c2", 0, false), g.add("c3", 5, false)
		if b := c2.Backlog(); b.GetFiles() != 2 || b.Bytes != 11 || !slices.Equal(b.Names, []string{"job-1", "patients@1"}) {
			t.Errorf("before: %v", b)
		}
		if err := c1.Supply(t.Context(), "c2", "c2:1"); err != nil || c2.Backlog() != nil || !c2.Blobs.HasFile(model) {
			t.Errorf("after: %v, %v", c2.Backlog(), err)
		}
		small.runFor(3 * time.Second)
		if err := c1.Supply(t.Context(), "c3", "c3:1"); err == nil || !strings.Contains(small.Backlog().GetProblem(), "--sent-data") {
			t.Errorf("without room: %v, %v", small.Backlog(), err)
		}
	})
}

func TestDeletedFilesAreMissedAtOnce(t *testing.T) {
	for _, pattern := range []string{"sent/files/*", "sent"} {
		inGroup(t, func(t *testing.T, g *group) {
			c1, c2 := g.add("c1", 0, true), g.add("c2", 0, true)
			model, err := c1.commit("weights")
			g.must(errors.Join(err, c1.addPatients("anna")))
			if c2.runFor(3 * time.Second); c2.Backlog() != nil {
				t.Fatal(c2.Backlog())
			}
			paths, _ := filepath.Glob(filepath.Join(c2.conf.Dir, pattern)) // the pattern is valid
			for _, path := range paths {
				g.must(os.RemoveAll(path))
			}
			if b := c2.Backlog(); !slices.Equal(b.GetNames(), []string{"job-1", "patients@1"}) {
				t.Errorf("without %s: %v", pattern, b)
			}
			c2.runFor(3 * time.Second)
			_, unpinned := os.Stat(filepath.Join(c2.conf.Dir, "sent", "pins", model.SHA256))
			if c2.Backlog() != nil || !c2.Blobs.HasFile(model) || !c2.Blobs.Has(c2.data.needs()[0].root) || unpinned != nil {
				t.Errorf("after the repair of %s: %v, %v", pattern, c2.Backlog(), unpinned)
			}
			g.must(os.RemoveAll(filepath.Join(c2.conf.Dir, "sent")))
			if _, err := c1.commit("next"); err != nil {
				t.Errorf("a commit before c2 has noticed: %v", err)
			}
		})
	}
}

func TestLostFileDelaysNothing(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 0, true)
		model, err := c1.commit("weights")
		g.must(errors.Join(err, c1.Blobs.Unpin(model.SHA256)))
		c2 := g.add("c2", 0, false)
		g.must(errors.Join(c1.Supply(t.Context(), "c2", "c2:1"), c1.Evacuate(t.Context(), "c2")))
		if c2.runFor(1500 * time.Millisecond); c2.Backlog() != nil {
			t.Error(c2.Backlog())
		}
	})
}

func TestOnlyCopyDoesNotLeave(t *testing.T) {
	for _, down := range []bool{false, true} {
		inGroup(t, func(t *testing.T, g *group) {
			c3 := g.add("c3", 0, true)
			model, err := c3.commit("weights")
			g.must(err)
			c1, c2 := g.add("c1", 0, true), g.add("c2", 0, true)
			if down {
				c3.stop()
			}
			err = c1.Evacuate(t.Context(), "c3")
			if down && !strings.Contains(fmt.Sprint(err), "only copy of job-1") || !down && (err != nil || !c1.Blobs.Keeps(model) || !c2.Blobs.Keeps(model)) {
				t.Errorf("down %v: %v", down, err)
			}
		})
	}
}

func TestAdviceForADatasetWithoutFiles(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c3 := g.add("c3", 0, true)
		g.must(c3.addPatients("anna"))
		c1 := g.add("c1", 0, true)
		c3.stop()
		c1.runFor(1500 * time.Millisecond)
		for _, advice := range []string{c1.Backlog().GetProblem(), fmt.Sprint(c1.Evacuate(t.Context(), "c3"))} {
			if !strings.Contains(advice, "lockstep data add") || strings.Contains(advice, "submit") || strings.Contains(advice, "restore") {
				t.Error(advice)
			}
		}
	})
}

func TestRoomForAModel(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1, _, _ := g.add("c1", 9000, true), g.add("c2", 5000, true), g.add("c3", 1000, true)
		for size, want := range map[int64]codes.Code{5000: codes.OK, 5001: codes.ResourceExhausted} {
			release, err := c1.StoreShards(t.Context(), submission(size))
			if err == nil {
				release()
			}
			if status.Code(err) != want {
				t.Errorf("%d bytes on a quorum: %v", size, err)
			}
		}
		op := submission(5000)
		op.DataRoot = c1.upload(strings.Repeat("x", 4000))
		preparing, release := c1.HoldShards(t.Context())
		c1.MakeRoomForShards(preparing, op.DataRoot, nil)()
		c1.lead()
		if !errors.Is(c1.EnsureRoom(op), blobstore.ErrFull) {
			t.Error("a job's own upload counts as room")
		}
		release()
		_, err := g.propose(submission(5000))
		g.must(err)
		if err := c1.addPatients("anna"); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a dataset in the room of a model: %v", err)
		}
		for _, size := range []int64{1, 4001} { // too large for a quorum, and for the leader
			if _, err := c1.ReserveToResume(t.Context(), &cluster.Job{Phase: cluster.Cancelled, ModelBytes: size}); status.Code(err) != codes.ResourceExhausted {
				t.Errorf("a resumed job of %d bytes in the room of a model: %v", size, err)
			}
		}
	})
}

func TestLabelsSurviveARestore(t *testing.T) {
	var files [2][]byte // of this release, and of an earlier cluster
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 0, true)
		g.must(c1.addPatients("anna"))
		text, err := g.state.Snapshot()
		g.must(err)
		files[1], err = backupfile.State{Snapshot: text}.Pack()
		g.must(err)
		files[0], err = c1.Backup(t.Context(), g.state)
		g.must(err)
	})
	for i, file := range files {
		inGroup(t, func(t *testing.T, g *group) {
			c1, next := g.add("c1", 0, true), g.add("c2", 0, true)
			state, err := c1.Unpack(t.Context(), file, func(*cluster.State) error { return nil })
			g.must(err)
			g.read(func(s *cluster.State) { *s = *state })
			for content, private := range map[string]bool{"anna": true, "otto": i == 1, "public": false} {
				root, err := next.Blobs.PutList(t.Context(), "/", []blobstore.Entry{{Path: "mine.csv", File: next.put(content)}})
				g.must(err)
				if got, notes, err := next.CopiedLabels(t.Context(), root, ""); err != nil || (got == "private") != private {
					t.Errorf("backup %d, %s: %q, %q, %v", i, content, got, notes, err)
				}
			}
		})
	}
}

func TestConcurrentJobsDoNotShareTheirRoom(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 5000, true)
		var users sync.WaitGroup
		for range 3 {
			users.Go(func() {
				if release, err := c1.StoreShards(t.Context(), submission(2000)); err == nil {
					defer release()
					time.Sleep(time.Millisecond) // as Raft would take
					_, _ = g.propose(submission(2000))
				}
			})
		}
		if users.Wait(); len(c1.allJobs()) != 2 {
			t.Errorf("%d jobs are queued, with room for 2", len(c1.allJobs()))
		}
	})
}

func TestCheckpointsLeaveRoomForOtherModels(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 1000, true)
		for _, size := range []int64{100, 700} {
			_, err := g.propose(submission(size))
			g.must(err)
		}
		for i, c := range []struct{ size, stored int64 }{{301, 0}, {100, 100}, {200, 300}, {300, 300}, {301, 300}, {250, 250}} {
			f := c1.put(strings.Repeat(fmt.Sprint(i), int(c.size)))
			_, err := (&storage{Store: c1.Store}).Commit(t.Context(), &pb.CommitRequest{JobId: "job-1", File: f.Part(), Cursor: &pb.Cursor{Step: int64(i)}})
			c1.outputs.collect()
			j, _ := c1.job("job-1")
			if (err != nil) != (c.size > 300) || j.StoredBytes() != c.stored || c1.Blobs.Room() < 700 {
				t.Fatalf("checkpoint %d: %d bytes are stored and %d left: %v", i, j.StoredBytes(), c1.Blobs.Room(), err)
			}
			if c.size == 100 { // as when a worker joins
				j.Provenance.Fallbacks = []cluster.Fallback{{Checkpoint: j.Checkpoints[0]}}
			}
		}
	})
}

// The store has no room for both the list of an upload and its file, so the file evicts the list.
func TestEvictedUploadIsAskedForAgain(t *testing.T) {
	for _, user := range []User{{Role: secure.Admin}, {Name: "ana", Role: secure.Submit}} {
		inGroup(t, func(t *testing.T, g *group) {
			root := g.add("c1", 0, true).upload(strings.Repeat("a", 1000))
			small := g.add("c2", 1010, true)
			small.conf.User = func(context.Context) User { return user }
			_, err := small.AddData(t.Context(), &pb.AddDataRequest{Name: "patients", DataRoot: root})
			if _, missing := errors.AsType[*intake.MissingData](err); !missing || !strings.Contains(err.Error(), "--sent-data") {
				t.Errorf("%v: %v; want a request to send the files again", user.Role, err)
			}
		})
	}
}
