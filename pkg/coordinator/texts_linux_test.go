package coordinator

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/pkg/client"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var (
	generatedJobs  = flag.Int("jobs", 1000, "number of jobs for BenchmarkGeneratedJobs")
	generatedBytes = flag.Int("job-bytes", 291_000, "size of their job files")
)

// generatedText returns a list of layers that is different for each id.
func generatedText(size int) func(id string) []byte {
	var text []byte
	for i := 0; len(text) < size; i++ {
		text = fmt.Appendf(text, "  - dense:\n      name: blocks.%d.linear%d\n      from: [add_%d]\n      units: %d\n      bias: true\n", i/4, i%4, i, 64<<(i%3))
	}
	return func(id string) []byte { return append([]byte("# "+id+"\n"), text...)[:size] }
}

// liveGroup is some coordinators in this process, with real sockets, disks and timeouts.
type liveGroup struct {
	b     *testing.B
	nodes []*Coordinator
	user  *client.Client
	stop  func()
}

// newLiveGroup starts coordinators that make a generated job of each request, without checking it.
func newLiveGroup(b *testing.B, size int) *liveGroup {
	g, peers, listeners := &liveGroup{b: b}, map[string]string{}, map[string]net.Listener{}
	for i := range size {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		g.must(err)
		peers[fmt.Sprint("c", i)], listeners[fmt.Sprint("c", i)] = l.Addr().String(), l
	}
	ctx, cancel := context.WithCancel(b.Context())
	var running sync.WaitGroup
	spec, about := generatedText(*generatedBytes), generatedText(*generatedBytes/3)
	for id, l := range listeners {
		c, err := open(Config{ID: id, Peers: peers, Listener: l, DataDir: b.TempDir()})
		g.must(err)
		c.checker.Prepare = func(ctx context.Context, r *pb.SubmitRequest) (*intake.Checked, error) {
			op, err := fakePrepare(ctx, r)
			op.Spec, op.About, op.TrainManifest = spec(r.RequestId), about(r.RequestId), bytes.Repeat([]byte(" "), 2000)
			return op, err
		}
		g.nodes = append(g.nodes, c)
		running.Go(func() { _ = c.run(ctx) }) // the client notices
	}
	var err error
	g.user, err = client.New(client.Config{Coordinators: []string{peers["c0"]}})
	g.must(err)
	g.stop = sync.OnceFunc(func() { g.user.Close(); cancel(); running.Wait() })
	b.Cleanup(g.stop)
	_, err = g.user.Jobs(ctx) // waits for a leader
	g.must(err)
	return g
}

func (g *liveGroup) must(err error) {
	if g.b.Helper(); err != nil {
		g.b.Fatal(err)
	}
}

// settle waits until every coordinator has all files and runs.
func (g *liveGroup) settle() {
	for _, c := range g.nodes {
		for runs := []string{}; len(runs) < *generatedJobs || c.files.Backlog() != nil; time.Sleep(time.Second) {
			runs, _ = filepath.Glob(filepath.Join(c.conf.DataDir, runsDir, "*", "run.json"))
		}
	}
}

// reportPeak reports the highest resident memory of the process since the last call.
func (g *liveGroup) reportPeak(what string) {
	text, err := os.ReadFile("/proc/self/status")
	_, rest, _ := strings.Cut(string(text), "VmHWM:")
	var kiB float64
	_, unread := fmt.Sscan(rest, &kiB)
	debug.FreeOSMemory()
	g.must(errors.Join(err, unread, os.WriteFile("/proc/self/clear_refs", []byte("5"), 0)))
	g.b.Logf("%s: %.0f MB", what, kiB*1024/1e6) // a failure hides the metrics
	g.b.ReportMetric(kiB*1024/1e6, what+"-MB")
}

// BenchmarkGeneratedJobs measures one coordinator with many large jobs that have ended, and then their restore into three.
// Run it with -benchtime 1x.
func BenchmarkGeneratedJobs(b *testing.B) {
	defer debug.SetGCPercent(debug.SetGCPercent(100))
	g, ctx := newLiveGroup(b, 1), b.Context()
	g.reportPeak("idle")
	for i := range *generatedJobs {
		made, err := g.user.Submit(ctx, &pb.SubmitRequest{JobYaml: []byte("net"), RequestId: fmt.Sprint(i)})
		g.must(err)
		_, err = g.nodes[0].propose(&cluster.Cancel{Job: made.JobId})
		g.must(err)
	}
	g.settle()
	_, _, unlisted := g.user.JobSummaries(ctx, true)
	snapshot, err := g.nodes[0].fsm.Clone().Snapshot()
	g.must(errors.Join(err, unlisted))
	b.Logf("snapshot: %d bytes", len(snapshot))
	g.reportPeak("jobs")
	backup, _, err := g.user.Backup(ctx)
	g.must(err)
	b.Logf("backup file: %d bytes", len(backup))
	g.stop()
	g.reportPeak("backup")

	g = newLiveGroup(b, 3)
	began, term := time.Now(), g.nodes[0].raft.CurrentTerm()
	_, err = g.user.Restore(ctx, backup)
	g.must(err)
	b.ReportMetric(time.Since(began).Seconds(), "restore-s")
	g.settle()
	b.ReportMetric(float64(g.nodes[0].raft.CurrentTerm()-term), "elections")
	g.reportPeak("restore")
	if j, err := g.user.Job(ctx, "net-1"); err != nil || len(j.SpecYaml) != *generatedBytes {
		b.Errorf("a restored job file has %d bytes: %v", len(j.GetSpecYaml()), err)
	}
}
