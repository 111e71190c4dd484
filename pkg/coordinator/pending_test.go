package coordinator

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/base/progress"
	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/submissions"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// prepareSlowly makes each preparation take ten seconds, and counts them.
func (g *group) prepareSlowly() *atomic.Int32 {
	var count atomic.Int32
	g.eventually("upgrade of the log", func() bool { return g.nodes[g.leader()].c.fsm.Clone().Writes(submissions.LogVersion) })
	for _, n := range g.nodes {
		n.c.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
			count.Add(1)
			progress.Report(ctx, "decoding", 1, 2)
			if err := ctxtime.Sleep(ctx, 10*time.Second); err != nil {
				return nil, err
			}
			return n.c.checker.Receive(ctx, r)
		}
	}
	return &count
}

// flatsRequest returns the request of a call that attaches, and a function that uploads its table.
func (p program) flatsRequest(settings ...string) (r *pb.SubmitRequest, upload func(context.Context) error) {
	dir := p.t.TempDir()
	file := filepath.Join(dir, "train.csv")
	if err := os.WriteFile(file, []byte(flats), 0o600); err != nil {
		p.t.Fatal(err)
	}

	r = &pb.SubmitRequest{JobYaml: []byte(flatsJob), Overrides: append(settings, "data.name=null"), Detach: true, AttachKey: "key", WantsLease: true}
	return r, func(ctx context.Context) (err error) {
		r.DataRoot, err = p.SendData(ctx, dir, []string{file}, nil)
		return err
	}
}

// readSlowly announces a job whose client reads its files for a minute. The channel gets the result.
func (p program) readSlowly(settings ...string) <-chan error {
	r, _ := p.flatsRequest(settings...)
	ended := make(chan error, 1)
	go func() {
		_, err := p.Announce(p.t.Context(), r, func(ctx context.Context) error {
			return cmp.Or(ctxtime.Sleep(ctx, time.Minute), io.ErrUnexpectedEOF)
		})
		ended <- err
	}()
	return ended
}

// submitAndLeave submits a job on a table, and ends the call after two seconds.
func (p program) submitAndLeave(detach bool, settings ...string) *pb.SubmitRequest {
	p.t.Helper()
	r, upload := p.flatsRequest(settings...)
	err := upload(p.t.Context())
	if err == nil {
		ctx, cancel := context.WithTimeout(p.t.Context(), 2*time.Second)
		defer cancel()
		r.Detach = detach
		_, err = p.Submit(ctx, r)
	}
	if err == nil || !strings.Contains(strings.ToLower(err.Error()), "deadline") {
		p.t.Fatalf("got %v, want the end of the call", err)
	}
	time.Sleep(100 * time.Millisecond)
	return r
}

// lists fails the test unless the jobs that are not queued, and then the others, are as described.
func (p program) lists(want string) {
	p.t.Helper()
	pending, err := p.PendingJobs(p.t.Context())
	jobs, unlisted := p.Jobs(p.t.Context())

	var got []string
	for _, j := range pending {
		got = append(got, j.Id, j.Phase, j.Owner, j.Progress.GetDoing())
	}
	for _, j := range jobs {
		got = append(got, j.Id)
	}
	if text := strings.Join(strings.Fields(strings.Join(got, " ")), " "); text != want || err != nil || unlisted != nil {
		p.t.Errorf("listed are %q, want %q (%v)", text, want, errors.Join(err, unlisted))
	}
}

func TestJobOutlastsItsClientAndItsLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		g.prepareSlowly()
		p := g.program(client.Config{})
		p.submitAndLeave(true)
		p.lists("flats-1 preparing decoding")

		g.crash(g.leader())
		time.Sleep(20 * time.Second)
		p.lists("flats-1")
	})
}

// withSlowPreparations runs a test on one coordinator whose preparations are slow.
func withSlowPreparations(t *testing.T, test func(*testing.T, *group, program)) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		g.prepareSlowly()
		test(t, g, g.program(client.Config{}))
	})
}

func TestInterruptedPreparation(t *testing.T) {
	withSlowPreparations(t, func(t *testing.T, _ *group, p program) {
		p.submitAndLeave(false) // as release 0.9 does
		p.lists("")

		for _, c := range []struct {
			cause          error
			goesOn, listed string
		}{{context.Canceled, "", ""}, {client.ErrDetached, "flats-3", "flats-3 preparing decoding"}} {
			r, upload := p.flatsRequest()
			if err := upload(t.Context()); err != nil {
				t.Fatal(err)
			}

			ctx, interrupt := context.WithCancelCause(t.Context())
			time.AfterFunc(2*time.Second, func() { interrupt(c.cause) })
			goesOn, err := p.Announce(ctx, r, func(ctx context.Context) error {
				_, err := p.Submit(ctx, r)
				return err
			})
			if err == nil || goesOn != c.goesOn {
				t.Errorf("%v: %q goes on; %v", c.cause, goesOn, err)
			}
			p.lists(c.listed)
		}
	})
}

func TestDetachedClientFinishesAShortUpload(t *testing.T) {
	withSlowPreparations(t, func(t *testing.T, _ *group, p program) {
		for rest, want := range map[time.Duration]bool{3 * time.Second: true, time.Minute: false} {
			r, upload := p.flatsRequest()
			r.AttachKey = ""
			ctx, interrupt := context.WithCancelCause(t.Context())
			began := time.Now()
			goesOn, err := p.Announce(ctx, r, func(ctx context.Context) error {
				interrupt(client.ErrDetached)
				if err := cmp.Or(ctxtime.Sleep(ctx, rest), upload(ctx)); err != nil {
					return err
				}
				_, err := p.Submit(ctx, r)
				return err
			})
			if took := time.Since(began); !errors.Is(err, context.Canceled) || (goesOn != "") != want || took > min(rest+time.Second, 10*time.Second) {
				t.Errorf("with %s to go: %q goes on after %s; %v", rest, goesOn, took, err)
			}
		}
	})
}

// The commands first ask whether the cluster has the files at the same paths.
func TestJobIsUploadingUntilItsFilesHaveArrived(t *testing.T) {
	withSlowPreparations(t, func(t *testing.T, _ *group, p program) {
		r, upload := p.flatsRequest("data.target=absent")
		r.DataRoot, r.FileDigests = t.TempDir(), map[string]string{"data.train: train.csv": "digest"}
		_, err := p.Announce(t.Context(), r, func(ctx context.Context) error {
			time.Sleep(2 * time.Second)
			began := time.Now()
			if _, err := p.Submit(ctx, r); !errors.As(err, new(*client.Error)) || !strings.Contains(err.Error(), "not available") || time.Since(began) > time.Second {
				t.Errorf("after %s: %v", time.Since(began), err)
			}
			time.Sleep(2 * time.Second)
			p.lists("flats-1 uploading reading the data")

			err := upload(ctx)
			if err == nil {
				_, err = p.Submit(ctx, r)
			}
			return err
		})
		if err == nil || !strings.Contains(err.Error(), "absent") {
			t.Errorf("a mistake in the data: %v", err)
		}
		p.lists("")
	})
}

func TestSubmissionsThatEndWithoutAClient(t *testing.T) {
	withSlowPreparations(t, func(t *testing.T, g *group, p program) {
		announce(t, g.dial(g.leader()), "vanishes")
		time.Sleep(submissions.SilentAfter - time.Second)
		p.lists("flats-1 uploading")
		time.Sleep(3 * time.Second)
		p.lists("")

		p.submitAndLeave(true, "data.target=absent")
		r := p.submitAndLeave(true)
		p.cancel("flats-3")
		if err := p.Watch(t.Context(), "flats-2", func(*pb.WatchResponse) error { return nil }); err == nil || !strings.Contains(err.Error(), "absent") {
			t.Errorf("watching a job that fails: %v", err)
		}
		if _, err := p.Submit(t.Context(), r); err == nil || !strings.Contains(err.Error(), "flats-3 was cancelled") {
			t.Errorf("the retry of a cancelled request: %v", err)
		}
		p.lists("flats-2 failed flats-3 cancelled")

		if err := p.Delete(t.Context(), "flats-2"); err != nil {
			t.Error(err)
		}
		p.lists("flats-3 cancelled")
	})
}

// announce lists an upload whose client then falls silent.
func announce(t *testing.T, conn *grpc.ClientConn, requestID string) {
	job := &pb.SubmitRequest{RequestId: requestID, JobYaml: []byte(flatsJob), Overrides: []string{"data.name=null"}}
	if answer, err := pb.NewPendingClient(conn).Announce(t.Context(), &pb.AnnounceRequest{Job: job}); !answer.GetListed() {
		t.Errorf("%s is not listed: %v", requestID, err)
	}
}

func TestChecksAreListedAndCanBeCancelled(t *testing.T) {
	withSlowPreparations(t, func(t *testing.T, _ *group, p program) {
		for _, isSearch := range []bool{false, true} {
			r, upload := p.flatsRequest()
			ended := make(chan error)
			go func() {
				err := upload(t.Context())
				if err == nil && isSearch {
					_, err = p.SubmitSearch(t.Context(), &pb.SubmitSearchRequest{Job: r})
				} else if err == nil {
					r.ValidateOnly = true
					_, err = p.Submit(t.Context(), r)
				}
				ended <- err
			}()

			time.Sleep(2 * time.Second)
			pending, err := p.PendingJobs(t.Context())
			if len(pending) != 1 || !strings.HasPrefix(pending[0].Id, "flats-check-") || pending[0].Progress.GetDoing() != "decoding" {
				t.Fatalf("listed are %v, %v", pending, err)
			}
			p.cancel(pending[0].Id)
			if err := errors.Join(<-ended, p.Delete(t.Context(), pending[0].Id)); err == nil || !strings.HasSuffix(err.Error(), "was cancelled before it was queued") {
				t.Errorf("its client gets %v", err)
			}
		}

		p.submitAndLeave(true)
		p.lists("flats-1 preparing decoding") // they have taken no number
	})
}

func TestPreparationWaitsOnlySoLongForLostFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 2)
		g.prepareSlowly()
		unsent := packPadding(t, "unsent", 10)
		u := cluster.Submission{Name: "flats", RequestID: "orphan", Phase: cluster.Preparing, Detached: true, Upload: unsent.ID}
		if _, err := g.nodes[g.leader()].c.propose(&cluster.PutSubmission{Submission: u}); err != nil {
			t.Fatal(err)
		}

		p := g.program(client.Config{})
		time.Sleep(submissions.RetryFor / 2)
		if pending, err := p.PendingJobs(t.Context()); len(pending) != 1 || !strings.HasPrefix(pending[0].Progress.GetDoing(), "waiting to try again: ") {
			t.Errorf("listed are %v, %v", pending, err)
		}
		time.Sleep(submissions.RetryFor)
		p.lists("flats-1 failed")
	})
}

// packPadding returns an upload of one file, whose content begins with its name.
func packPadding(t *testing.T, name string, size int) *blobstore.Upload {
	dir := t.TempDir()
	file := filepath.Join(dir, name)
	if err := os.WriteFile(file, append([]byte(name), make([]byte, size)...), 0o600); err != nil {
		t.Fatal(err)
	}

	p, err := blobstore.PackPlaced(t.Context(), dir, []string{file}, nil, func(_, _ int64) {})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestUploadOutlastsItsLeaderUntilItIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 3)
		g.prepareSlowly()
		p := g.program(client.Config{})
		ended := p.readSlowly()
		time.Sleep(2 * time.Second)
		p.lists("flats-1 uploading reading the data")

		g.crash(g.leader())
		time.Sleep(submissions.SilentAfter + 10*time.Second)
		p.lists("flats-1 uploading reading the data")

		p.cancel("flats-1")
		if err := <-ended; !strings.Contains(err.Error(), "flats-1 was cancelled") {
			t.Errorf("its client gets %v", err)
		}
		p.lists("flats-1 cancelled")
	})
}

func TestQuotaHoldsFromTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, dir := newTLSGroup(t, map[string]secure.Role{"sue": secure.Submit, "bob": secure.Submit})
		g.prepareSlowly()
		if _, err := g.nodes[g.leader()].c.propose(&cluster.Restrict{Limit: cluster.Limit{Jobs: new(1)}}); err != nil {
			t.Fatal(err)
		}
		sue, bob := g.program(client.Config{Security: secure.Files(dir, "sue")}), g.program(client.Config{Security: secure.Files(dir, "bob")})

		announce(t, g.as(dir, "sue", g.leader()), "killed")
		again := sue.readSlowly()
		time.Sleep(10 * time.Second)
		bob.lists("flats-2 uploading sue reading the data")
		if err := <-sue.readSlowly(); !strings.Contains(err.Error(), "may have at most 1") {
			t.Errorf("the same upload beside one that lives: %v", err)
		}
		if err := <-sue.readSlowly("seed=2"); !strings.Contains(err.Error(), "may have at most 1") {
			t.Errorf("a second upload: %v", err)
		}
		if err := <-again; !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("the first upload: %v", err)
		}

		sue.submitAndLeave(true, "seed=1")
		second, upload := sue.flatsRequest("seed=2")
		err := upload(t.Context())
		if err == nil {
			_, err = sue.Submit(t.Context(), second)
		}
		if err == nil || !strings.Contains(err.Error(), "may have at most 1") {
			t.Errorf("a second job: %v", err)
		}
		if _, err := bob.Cancel(t.Context(), "flats-3"); err == nil {
			t.Error("another user has cancelled it")
		}
		bob.lists("flats-3 preparing sue decoding")

		time.Sleep(10 * time.Second)
		if err := <-sue.readSlowly("seed=2"); !strings.Contains(err.Error(), "may have at most 1") {
			t.Errorf("another seed beside a queued job: %v", err)
		}
		sue.readSlowly("seed=1", "workers.max=1", "epochs=2") // the job file may say the same
		time.Sleep(2 * time.Second)
		bob.lists("flats-4 uploading sue reading the data flats-3") // it may attach
	})
}

func TestRepeatedCallNeedsNoData(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, 1)
		preparations := g.prepareSlowly()
		p := g.program(client.Config{})
		r := p.submitAndLeave(true)

		for range 2 { // while the job is prepared, and once it is queued
			r.RequestId = ""
			if answer, err := p.Submit(t.Context(), r); err != nil || answer.JobId != "flats-1" || !answer.Attached {
				t.Errorf("got %v, %v", answer, err)
			}
		}
		if n := preparations.Load(); n != 1 {
			t.Errorf("%d preparations", n)
		}

		r.RequestId, r.Overrides = "", append(r.Overrides, "epochs=2")
		if answer, err := p.Submit(t.Context(), r); err != nil || answer.JobId != "flats-2" {
			t.Errorf("other settings: got %v, %v", answer, err)
		}
	})
}

// The store has room for one upload, whose files go to a follower.
func TestUploadKeepsItsRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		g := newGroup(t, 3, func(c *Config) { c.SentData = size * 3 / 2 })
		g.prepareSlowly()
		follower := g.follower()
		conn := g.dial(follower)
		admit := func(name string, announces bool) error {
			p := packPadding(t, name, size)
			_, err := p.SendList(t.Context(), conn)
			for range 2 { // a second check does not count the files again
				if err == nil {
					r := &pb.SubmitRequest{DataRoot: p.ID, RequestId: name, JobYaml: []byte(flatsJob), Overrides: []string{"name=" + name}, Detach: announces}
					_, err = pb.NewUploadsClient(conn).CheckRoom(t.Context(), r)
				}
			}
			return err
		}

		if err := admit("first", true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		g.crash(g.leader())
		time.Sleep(10 * time.Second)
		if err := admit("second", true); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "Uploads in progress reserve 1.0 MiB") {
			t.Errorf("beside the first, under a new leader: %v", err)
		}

		time.Sleep(submissions.SilentAfter)
		woken := &pb.SubmitRequest{RequestId: "first", JobYaml: []byte(flatsJob), Overrides: []string{"name=first"}}
		if _, err := pb.NewPendingClient(conn).Announce(t.Context(), &pb.AnnounceRequest{Job: woken}); err != nil {
			t.Error(err)
		}
		if err := admit("second", true); status.Code(err) != codes.ResourceExhausted {
			t.Errorf("beside the first, whose client has slept: %v", err)
		}

		g.program(client.Config{}).cancel("first-2")
		if err := admit("released", false); err != nil {
			t.Errorf("after the first is cancelled: %v", err)
		}
		if room := g.nodes[follower].c.files.Blobs.Room(); room >= size {
			t.Errorf("the node that takes the files of a released client has %d bytes left", room)
		}
		time.Sleep(blobstore.UploadGrace)
		if err := admit("last", true); err != nil {
			t.Errorf("after that client has gone: %v", err)
		}
	})
}
