package sim

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// loraJob writes a tiny language model and texts of different lengths, and returns the request that fine-tunes it. The
// workers balance their load, so each of them needs all shards for the first step.
func loraJob(t *testing.T) *pb.SubmitRequest {
	dir, random := folder(t), rand.New(rand.NewPCG(1, 1))
	var lines []byte
	for range 1000 {
		lines = append(lines, `{"text": "`...)
		for range 80 + random.IntN(40) {
			lines = fmt.Appendf(lines, "w%d ", 4+random.IntN(36))
		}
		lines = append(lines, "\"}\n"...)
	}
	model := randommodel.Llama{Vocabulary: 64, Width: 16, Inner: 32, Layers: 1, Heads: 2, KVHeads: 2}
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "texts.jsonl"), lines, 0o644), model.Write(filepath.Join(dir, "model"))); err != nil {
		t.Fatal(err)
	}
	const text = "name: lora\ndata: {format: language, train: texts.jsonl}\nmodel: model\nsteps: 2\nglobal_batch: 8\nlanes: 8\nworkers: {prefer: 8}\n"
	return &pb.SubmitRequest{JobYaml: []byte(text), FileName: "job.yaml", DataRoot: dir}
}

// shardBytes returns the size of the shards that a coordinator has prepared.
func (c *cluster) shardBytes(id string) (bytes float64) {
	for _, name := range c.shards() {
		info, err := os.Stat(filepath.Join(c.machines[id].disk, "data", "prepared", name+".shard"))
		if err != nil {
			c.t.Fatal(err)
		}
		bytes += float64(info.Size())
	}
	return bytes
}

// The ranks of a text job fetch their own shards from the coordinator, wait for each other, and then exchange them.
// Whoever dies in that time, the job keeps its hash.
func TestRanksExchangeTheShardsOfTexts(t *testing.T) {
	tier.From(t, tier.CI)
	t.Parallel()
	const rate = 40_000 // One copy of the shards takes about 10 s on a link.

	var calm string
	// Poll rarely, because the answers count among the bytes that the coordinator sends.
	observe(t, site{workers: 8, rate: rate}, loraJob(t), 2*time.Second, func(r *trial) {
		r.reaches(1, 5*time.Minute)
		copies := float64(r.net.Sent(r.machines["c1"].host())) / r.shardBytes("c1")
		if t.Logf("the coordinator sent %.2f copies to %d workers", copies, len(r.members())); copies > 2 || len(r.members()) != 8 {
			t.Error("want at most 2 copies, including the shards that two lanes share and all messages, and 8 workers")
		}
		calm = r.succeeds(5 * time.Minute)
	})

	for name, kill := range map[string]func(*trial){
		"first rank":  func(r *trial) { r.kill(fault{who: r.members()[0]}) },
		"last rank":   func(r *trial) { r.switchOff(fault{who: r.members()[3]}) },
		"leader":      func(r *trial) { r.kill(fault{who: r.leaderID()}) },
		"all workers": func(r *trial) { r.loseWorkers(); r.restartAll() },
	} {
		t.Run(name, func(t *testing.T) {
			observe(t, site{coordinators: 3, workers: 4, rate: rate}, loraJob(t), 100*time.Millisecond, func(r *trial) {
				r.within(5*time.Minute, "a first shard", func() bool { return len(r.members()) == 4 && r.stored(r.members()[0]) > 0 })
				if own := len(r.shards()) / 4; r.stored(r.members()[0]) >= own {
					r.t.Fatalf("the first rank already has its %d shards", own)
				}

				kill(r)
				if got := r.succeeds(10 * time.Minute); got != calm {
					r.t.Errorf("the weights are %s, want %s", got, calm)
				}
			})
		})
	}
}
