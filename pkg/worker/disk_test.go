package worker

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/models/checkpoint"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A worker whose directory is read-only fails at the start, not at the first checkpoint.
func TestReadOnlyDirectory(t *testing.T) {
	if runtime.GOOS == "windows" || os.Getuid() == 0 {
		t.Skip("this user may write everywhere")
	}
	w := newWorker(t)
	root := w.config.DataDir
	t.Cleanup(func() { _ = os.Chmod(root, 0o700) }) // or it cannot be removed
	if err := errors.Join(w.disk.Close(), os.Remove(filepath.Join(root, "lock")), os.Chmod(root, 0o500)); err != nil {
		t.Fatal(err)
	}
	if err := w.openDisk(); !errors.Is(err, fs.ErrPermission) || !strings.Contains(err.Error(), "--data-dir "+root+": ") {
		t.Errorf("error %v, want that --data-dir %s may not be written", err, root)
	}
}

// A worker that connects lists the state on its disk besides the one in memory, which counts: it is last.
func TestHelloListsBothStates(t *testing.T) {
	w := newWorker(t)
	w.reporter = &reporter{job: "j", at: position{Step: 3}, generation: 1}
	if _, err := w.disk.Save("j", 1, &checkpoint.State{Cursor: checkpoint.Cursor{Step: 2}}, func() {}); err != nil {
		t.Fatal(err)
	}
	held := w.hello().Held
	if len(held) != 2 || held[0].Cursor.Step != 2 || held[0].Generation != 0 || held[1].Cursor.Step != 3 || held[1].Generation != 1 {
		t.Errorf("holds %v", held)
	}
}

// A job whose files are deleted after its preparation is prepared again, instead of excluding the worker.
func TestJobOutlivesItsCachedFiles(t *testing.T) {
	for _, invited := range []bool{false, true} {
		owner := newWorker(t)
		synctest.Test(t, func(t *testing.T) {
			w, ctx := newSimulation(t, 1).workers[0].newProcess()
			a, prepared := w.agent(), 0
			a.watch = owner.disk.Watch
			a.prepare = func(ctx context.Context, want *pb.Assignment) (*task, error) {
				ready, err := w.prepare(ctx, want)
				if prepared++; prepared == 1 {
					err = os.RemoveAll(filepath.Join(owner.config.DataDir, "sent"))
					ready.newLearner = func([]int, learner) (learner, error) { return nil, local("no weights") }
				}
				return ready, err
			}
			w.run(ctx, a)
			defer w.kill()
			first := solo(simID, 1)
			first.Assignment.Invited = invited
			w.orders <- first
			time.Sleep(time.Minute)
			failed, ready, broken := said(w, (*pb.ConnectRequest).GetJobFailed), said(w, (*pb.ConnectRequest).GetReady), said(w, (*pb.ConnectRequest).GetRingBroken)
			if failed != nil || (ready != nil) != invited || (broken == nil) != invited {
				t.Errorf("invited %t: failed %v, ready %v, broken %v", invited, failed, ready, broken)
			}
			w.orders <- solo(simID, 2)
			if time.Sleep(time.Minute); said(w, (*pb.ConnectRequest).GetJobDone) == nil {
				t.Errorf("invited %t: the job is not done", invited)
			}
		})
	}
}
