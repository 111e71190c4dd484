package nn

import (
	"crypto/sha256"
	"encoding/binary"
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/edition"
	"github.com/lockstep-ml/lockstep/internal/engine/record"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/tensor"
)

var rewrite = flag.Bool("update", false, "write testdata/bits.txt anew")

// Every network computes the committed bits on every processor, with each of its instruction
// sets. A compiler for arm64, for example, may fuse x*y + z where one for amd64 does not. Only
// a file that both read can show that.
func TestBitsAreThoseOfEveryProcessor(t *testing.T) {
	tier.Compute(t)
	const file = "testdata/bits.txt"
	isas := tensor.ISAs()
	if !*rewrite {
		isas = tier.Below(tier.CI, isas[len(isas)-1:], isas) // the fastest, or all
	}
	t.Log("instruction sets:", isas)
	got := digests(t, isas[0])
	for _, isa := range isas[1:] {
		if diff := cmp.Diff(got, digests(t, isa)); diff != "" {
			t.Errorf("other bits with %s than with %s:\n%s", isa, isas[0], diff)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	diff := cmp.Diff(string(want), got)
	switch changed := redefined(string(want), got); {
	case diff == "":
	case len(changed) > 0 && !slices.Contains(changed, editionText):
		t.Errorf("other bits of %s: if that is meant, add a difference to internal/base/edition, then run this with -update\n(-want +got)\n%s",
			strings.Join(changed, ", "), diff)
	case !*rewrite:
		t.Errorf("run this with -update\n(-want +got)\n%s", diff)
	default:
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// digests trains every network for three steps with an instruction set, and lists a digest of
// the state of each.
func digests(t *testing.T, isa string) string {
	all := networks()
	all["muon"] = muonNetwork(2, 10, "clip_value", 0.1)
	for _, name := range []string{"conv", "gan", "gpt", "lstm", "muon"} {
		n := all[name]
		n.spec.GradientBits = 8
		all[name+" int8"] = n
	}
	for _, name := range []string{"conv", "gpt", "muon"} {
		n := all[name]
		n.spec = localSpec(n.spec)
		all[name+" local"] = n
		n.spec.GradientBits = 4
		all[name+" local int4"] = n
		n.spec = localSpec(n.spec, "optimizer_state", "restart")
		all[name+" restart int4"] = n
	}
	all["muon in stripes"] = muonNetwork(2, 130)
	summed := all["normalised"]
	summed.spec.Lanes = 8 // of which six are empty
	all["normalised 8 lanes"] = summed
	for name, network := range map[string]func(bool) (Spec, Input){"dense": mixedNetwork, "conv": mixedConvNetwork} {
		spec, in := network(true)
		all["precision mixed "+name] = checkedNetwork{spec, in}
	}
	for name, spec := range taggerSpecs(2) {
		all["named "+name] = checkedNetwork{spec, taggerInput(4)}
	}
	var got strings.Builder
	fmt.Fprintf(&got, "%-24s %d\n", editionText, edition.First) // no network here asks for a later difference
	for _, name := range slices.Sorted(maps.Keys(all)) {
		n := all[name]
		tr, err := NewTrainer(newEngineOf(t, tensor.Config{ISA: isa, Threads: 1}), mustPlan(t, n.spec, n.in), 8, 2)
		if err != nil {
			t.Fatal(name, err)
		}
		tr.Init()
		steps := []*Batch{makeBatch(n.in, 0, 5, 3), makeBatch(n.in, 1, 5, 3), makeBatch(n.in, 2, 5, 3)}
		if n.in.Features[0].Name != record.InputName {
			steps = []*Batch{taggerBatch(0, 0, 1), taggerBatch(1, 0, 1), taggerBatch(2, 0, 1)}
		}
		if n.spec.LocalSteps != nil {
			trainRound(t, n.in, []*Trainer{tr}, [][]int{{0, 1}}, steps)
			steps = nil
		}
		for _, b := range steps {
			if _, _, err := step([]*Trainer{tr}, []*Batch{b}); err != nil {
				t.Fatal(name, err)
			}
		}
		sum := sha256.New()
		for _, s := range tr.State() {
			if err := binary.Write(sum, binary.LittleEndian, s.F32); err != nil {
				t.Fatal(err)
			}
			if err := binary.Write(sum, binary.LittleEndian, s.I32); err != nil {
				t.Fatal(err)
			}
		}
		fmt.Fprintf(&got, "%-24s %x\n", name, sum.Sum(nil)[:8])
	}
	return got.String()
}

// editionText is the name of the first line. The committed bits may change only together with
// it.
const editionText = "edition"

// redefined lists the names whose values differ between the two texts.
func redefined(old, now string) (names []string) {
	before := values(old)
	for name, v := range values(now) {
		if b, ok := before[name]; ok && b != v {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// values maps each name in a text of bits to its value.
func values(text string) map[string]string {
	m := map[string]string{}
	for line := range strings.Lines(text) {
		if i := strings.LastIndexByte(line, ' '); i >= 0 {
			m[strings.TrimRight(line[:i], " ")] = line[i+1:]
		}
	}
	return m
}
