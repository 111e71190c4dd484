//go:build linux

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"math"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/ctxtime"
	"github.com/lockstep-ml/lockstep/internal/bench"
	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/engine/schema"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/models/pretrained"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/pkg/nn"
)

// hooks returns the DistributedDataParallel communication hooks to try, under their names in peer.py. It omits "none"
// if sending float32 gradients would take longer than computing them, because fp16 is then certain to be faster.
func hooks(j *prepare.Job, cores int) []string {
	all := []string{"fp16", "fp16, 2 MB buckets", "none"}
	if sending := 2 * 32 * float64(j.Plan.Trained()) / linkRate; sending > j.Cost().Step([]cost.Worker{{Threads: cores}}, cost.Link{}).Compute/planned {
		return all[:2]
	}
	return all
}

// peerJob is the input of peer.py.
type peerJob struct {
	Ranks []peerRank
	// Store is the path of PyTorch's rendezvous file. Warm is the path of a file that rank 0 creates after the warm-up
	// steps. The rank then waits until that file is removed.
	Store, Warm, Hook     string
	Steps, Batch, Trained int
	Optimizer             nn.Node
	// Shape is the shape of one record, using the mean length for texts. Tokens is the vocabulary size, or 0 if the
	// input is numeric.
	Shape           []int
	Tokens, Classes int
	// The model is either built from Layers, or loaded from the Hub repository Pretrained. A pretrained model gets LoRA
	// adapters if the rank LoRA is not 0, and a classifier head otherwise.
	Layers     []nn.Node
	Pretrained string
	LoRA       int
	Dropout    bool
}

// peerRank identifies the emulated machine of a PyTorch rank: its network namespace, and the cgroup.procs file of its
// control group.
type peerRank struct{ Namespace, Procs string }

func (s *sample) peerJob() (p peerJob, err error) {
	j := s.short
	in, target := j.Plan.Input().AllFeatures()[0], j.Plan.Input().AllTargets()[0]
	p = peerJob{Steps: len(s.work) - s.warmUp, Batch: j.Spec.GlobalBatch, Trained: j.Plan.Trained(),
		Optimizer: j.Spec.Net.Optimizer, Shape: in.Shape, Tokens: in.Tokens, Classes: target.Classes}
	// Give PyTorch AdamW instead of Muon. An AdamW step costs less, so the substitution favors PyTorch.
	if p.Optimizer.Kind == "muon" {
		p.Optimizer = nn.Node{Kind: "adamw", Fields: p.Optimizer.Fields}
	}
	if in.Variable {
		p.Shape = []int{int(math.Round(s.length))}
	}
	if len(j.Spec.Pretrained) > 0 {
		m := j.Spec.Pretrained[0]
		p.Pretrained, p.Dropout = strings.TrimPrefix(m.Model, "hf://"), m.Dropout
		if m.Mode == pretrained.LoRA {
			p.LoRA = m.Rank
		}
		return p, nil
	}
	p.Layers, err = schema.Expand(j.Spec.Net.Model)
	return p, err
}

// timeDDP times the shortened job with PyTorch's DistributedDataParallel, using one rank on each emulated worker
// machine.
func (s *sample) timeDDP(ctx context.Context, b *bed, python string, t *timing) error {
	p, err := s.peerJob()
	p.Store, p.Warm, p.Hook = b.path("store"), b.path("warm"), t.Hook
	for i := range b.workers() {
		p.Ranks = append(p.Ranks, peerRank{b.net.Hosts[i].Namespace, b.groups[i].Procs()})
	}
	text, other := json.Marshal(p)
	if err = errors.Join(err, other); err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, python, "-Wignore", "bench/quality/peer.py")
	cmd.Stdin = bytes.NewReader(text)
	cmd.Env = append(os.Environ(), "GLOO_SOCKET_IFNAME="+netns.Interface, "OMP_NUM_THREADS=1", "HF_HUB_OFFLINE=1", "HF_HUB_DISABLE_PROGRESS_BARS=1",
		// Allow Python's bytecode cache. Without it, the imports take 20 s in every measurement.
		"TRANSFORMERS_VERBOSITY=error", "LD_PRELOAD=libtcmalloc_minimal.so.4", "PYTHONDONTWRITEBYTECODE=")
	running, ended := context.WithCancel(ctx)
	slowed := make(chan error)
	go func() { slowed <- b.slowAfter(running, p.Warm, s.cores) }()
	out, err := output(cmd)
	ended()
	if err = errors.Join(err, <-slowed); err != nil {
		return err
	}
	var report struct {
		Version string
		Seconds []float64 // Seconds holds the duration of each step after the warm-up.
	}
	err = json.Unmarshal(out, &report)
	t.Step, t.Version = bench.Median(report.Seconds)/b.dilation(s.cores), report.Version
	return err
}

// slowAfter waits until PyTorch creates the given file at the end of its warm-up. It then slows the machines and links,
// and removes the file to let PyTorch continue.
func (b *bed) slowAfter(ctx context.Context, file string, cores int) error {
	for ctxtime.Sleep(ctx, 50*time.Millisecond) == nil {
		if _, err := os.Stat(file); err == nil {
			return errors.Join(b.slowLinks(cores), b.throttle(), os.Remove(file))
		}
	}
	return errors.New("the peer has not finished its first steps")
}
