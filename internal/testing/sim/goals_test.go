package sim

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/bench/table"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

var report = flag.String("report", os.DevNull, "the file for the results of TestLongJobGoals or TestNATGoal")

// The real job: LoRA of rank 16 on all dense layers of Llama-3.2-1B, on machines with 16 cores.
const (
	chatCount              = 30_000
	medianTokens, sigma    = 300, 0.8 // of the log-normal lengths
	maxTokens              = 1024     // the default of data.length
	tokenOperations        = 4 * 1.24e9
	machineSpeed           = 12.3 * cost.TypicalSpeed // 2 % of the work is serial
	adapterBytes           = 4 * 11.27e6
	frozenBytes            = 2 * 1.24e9
	linkRate               = 1e9 / 8
	linkLatency            = 200 * time.Microsecond
	goalWorkers            = 32
	replaceEvery           = 10 * time.Minute
	tokenScale, bytesScale = 8, 128 // real tokens and bytes per simulated one
)

// outcome holds the measurements of one run of the job.
type outcome struct {
	name               string
	took, busy         time.Duration // busy is the mean time for which a worker computed
	job                *pb.Job
	repeated, replaced int
}

// TestLongJobGoals simulates LoRA on chats of unequal lengths on one worker and on 32, without faults and with
// replacements. It fails only if a run does.
func TestLongJobGoals(t *testing.T) {
	tier.From(t, tier.All)
	request, resolved := chatJob(t, chatCount, bytesScale, 1)
	runs := []outcome{{name: "1 worker"}, {name: "32 workers"}, {name: "32 workers, one replaced every 10 minutes"}}
	t.Run("runs", func(t *testing.T) {
		for i, workers := range []int{1, goalWorkers, goalWorkers} {
			t.Run(runs[i].name, func(t *testing.T) {
				t.Parallel()
				// Shards shrink by tokenScale only, so on the scaled links they would take 16 times as long as real ones.
				runs[i].measure(t, request, site{workers: workers, rate: linkRate / bytesScale, latency: linkLatency, cache: folder(t)}, i == 2)
			})
		}
	})
	for _, o := range runs {
		if got, want := o.job.GetWeightsSha256(), runs[0].job.GetWeightsSha256(); got == "" || got != want {
			t.Fatalf("%s: weights %q, want %s", o.name, got, want)
		}
	}
	if err := os.WriteFile(*report, []byte(describe(runs, resolved)), 0o644); err != nil {
		t.Fatal(err)
	}
}

// measure runs the job from its submission to its success.
func (o *outcome) measure(t *testing.T, request *pb.SubmitRequest, s site, replace bool) {
	workers, hurry := s.workers, int64(1)
	if workers == 1 { // a day of heartbeats would take minutes, so it computes faster, and only that time counts
		hurry = 256
	}
	s.equip = func(m *machine) { m.speed = machineSpeed * float64(hurry) }
	observe(t, s, request, 5*time.Second, func(r *trial) {
		for next := r.began.Add(replaceEvery / 2); replace && !r.watch(time.Until(next), r.over); next = next.Add(replaceEvery) {
			members := r.members()
			lost := members[7*o.replaced%len(members)]
			r.switchOff(fault{who: lost})
			r.machines[lost].out = true
			r.wait(time.Duration(frozenBytes / linkRate * float64(time.Second)))
			r.addWorkers(1)
			o.replaced++
		}
		r.succeeds(5 * time.Hour)
		o.job, o.repeated, o.took = r.job, r.repeated(), r.job.GetEndedAt().AsTime().Sub(r.began)
		for _, m := range r.machines {
			o.busy += time.Duration(hurry * m.busy.Load() / int64(workers))
		}
		if hurry > 1 {
			o.took = o.busy
		}
		t.Logf("%s:\n%s", o.took, r.events())
	})
}

// chatJob returns a job that leaves the settings of training to the defaults, and that job resolved. A tiny Llama
// makes it a job of instruction tuning, and the layers behind it take the time and the bytes of the real one, each divided by its scale.
func chatJob(t *testing.T, chats int, bytesScale, timeScale float64) (*pb.SubmitRequest, *prepare.Job) {
	dir := folder(t)
	for _, from := range []string{"internal/models/pretrained/testdata/llama3", "internal/data/dataset/testdata/letters"} {
		if err := os.CopyFS(filepath.Join(dir, "llama"), os.DirFS("../../../"+from)); err != nil {
			t.Fatal(err)
		}
	}
	hubtest.Edit(t, dir, "llama/config.json", map[string]any{"max_position_embeddings": maxTokens})
	tokens := writeChats(t, dir, chats)
	text := fmt.Sprintf("name: chats\ndata: {format: language, train: chats.jsonl, length: %d, template: none}\n"+
		"model: [pretrained: {model: llama, mode: lora}, ballast: {gradient: %d}, work: %g, dense: 40]\n",
		maxTokens/tokenScale, int(math.Round(adapterBytes/bytesScale)), tokenScale*tokenOperations/cost.TypicalSpeed/timeScale)
	spec, err := job.Reader{Kinds: kinds(nil, nil)}.Decode("job.yaml", []byte(text), nil)
	if err == nil {
		spec, err = prepare.Pin(t.Context(), spec, dir, prepare.Downloads{})
	}
	if err != nil {
		t.Fatal(err)
	}
	resolved, err := prepare.Resolve(t.Context(), spec, dir)
	if err != nil {
		t.Fatal(err)
	}
	if m := resolved.Train.Manifest; m.Records != int64(chats) || m.Planes[0].Total != tokens {
		t.Fatalf("%d records of %d tokens, want %d of %d", m.Records, m.Planes[0].Total, chats, tokens)
	}
	return &pb.SubmitRequest{JobYaml: spec.Canonical(), FileName: "job.yaml", DataRoot: dir}, resolved
}

// writeChats writes chats with one token per letter, and returns the sum of their lengths.
func writeChats(t *testing.T, dir string, count int) (tokens int64) {
	const around = 2 // the first token and the prompt; the last token is only a target
	r := rand.New(rand.NewPCG(1, 3))
	var chats strings.Builder
	for i := range count {
		length := min(medianTokens*math.Exp(sigma*r.NormFloat64()), maxTokens)
		letters := max(int(math.Round(length/tokenScale))-around, 1)
		tokens += int64(letters + around)
		fmt.Fprintf(&chats, `{"prompt": "a", "completion": "%s"}`+"\n", strings.Repeat(string(rune('a'+i%6)), letters))
	}
	hubtest.Write(t, dir, "chats.jsonl", chats.String())
	return tokens
}

// describe returns the report.
func describe(runs []outcome, j *prepare.Job) string {
	var b strings.Builder
	one, calm, churn := runs[0], runs[1], runs[2]
	steps, epochs := j.Length()
	fmt.Fprintf(&b, conditions, table.Revision(), chatCount, medianTokens, sigma, maxTokens, j.Train.Manifest.Planes[0].Total*tokenScale/chatCount,
		j.Spec.GlobalBatch, j.Spec.Lanes, epochs, steps, tokenOperations/1e9, machineSpeed/1e9, adapterBytes/1e6, bytesScale, tokenScale)
	b.WriteString("\n| cluster | duration | speedup | computing | waiting | generations | repeated steps |\n|---|---:|---:|---:|---:|---:|---:|\n")
	for _, o := range runs {
		busy := 100 * o.busy.Seconds() / o.took.Seconds()
		fmt.Fprintf(&b, "| %s | %.1f min | %.1f | %.1f %% | %.1f %% | %d | %d |\n", o.name, o.took.Minutes(), one.took.Seconds()/o.took.Seconds(),
			busy, 100-busy, o.job.GetGeneration(), o.repeated)
	}
	speedup, kept := one.took.Seconds()/calm.took.Seconds(), calm.took.Seconds()/churn.took.Seconds()
	fmt.Fprintf(&b, "\n- 32 workers are **%.1f** times as fast as one.\n", speedup)
	fmt.Fprintf(&b, "- With %d replacements they keep **%.1f %%** of that.\n", churn.replaced, 100*kept)
	step, ring := calm.took.Seconds()/float64(steps), 2*(goalWorkers-1)*(adapterBytes/goalWorkers/linkRate+linkLatency.Seconds())
	computing := calm.busy.Seconds() / float64(steps)
	fmt.Fprintf(&b, "- Without faults a step of 32 workers takes %.2f s. The mean worker computes for %.2f s, the all-reduce needs %.2f s, and most of\n"+
		"  the other %.2f s is the wait for the worker with the most tokens.\n", step, computing, ring, step-computing-ring)
	b.WriteString("- All three runs gave the same hash.\n")
	return b.String()
}

const conditions = `# LoRA on 32 workers: a simulation

Run at commit %s.

**These are results of a simulation, not measurements.** ` + "`make bench-long-jobs`" + ` repeats it. The real coordinator, workers and ring run
under fake time, on a simulated network. A tiny network stands in for Llama-3.2-1B with LoRA of rank 16, and pauses as long as that would compute.

- **Data:** %d chats of log-normal length (median %d tokens, sigma %.1f, at most %d; the mean is %d).
- **Job:** the defaults, which are a batch of %d in %d lanes and %d epoch, so %d steps. The duration is from submission to the stored model;
  for one worker only its computing counts.
- **Machines:** a token costs %.2f GFLOP, and a machine of 16 cores reaches %.0f GFLOPS, whatever the number of tokens. Attention, which
  grows with the length, the update and writing to disk take no time.
- **Network:** 1 Gbit/s in each direction, 0.2 ms one way. The gradient has %.0f MB. All of its all-reduce follows the backward pass;
  with the real network most would overlap with it. All machines can read the data and the frozen weights at the start.
- **Replacement:** a member is switched off without notice. A new machine with an empty disk starts 20 s later, the time to fetch the frozen weights.
- **Scale:** the gradient, the state and the link rate are divided by %d, and one simulated token stands for %d.
`
