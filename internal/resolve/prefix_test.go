package resolve_test

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/resolve"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/pkg/prepare"
)

const promptJob = "data: {train: long.jsonl, template: chatml}\nmodel: {pretrained: .}\n"

// promptRoot returns a folder with a language model, and with chats that begin in several ways.
func promptRoot(t *testing.T) string {
	root := t.TempDir()
	noError(t, randommodel.Llama{Vocabulary: 512, Width: 128, Inner: 256, Layers: 2, Heads: 2, KVHeads: 2, Tied: true}.Write(root))
	write := func(name string, record func(i int) string) {
		var lines strings.Builder
		for i := range 200 {
			lines.WriteString(record(i) + "\n")
		}
		hubtest.Write(t, root, name, lines.String())
	}
	chat := func(i, prompt, answer int) string {
		const text = `{"messages": [{"role": "system", "content": %q}, {"role": "user", "content": "w%d w%d"}, {"role": "assistant", "content": %q}]}`
		return fmt.Sprintf(text, randommodel.Text(prompt), 4+i%30, 4+i/30, randommodel.Text(answer))
	}
	write("long.jsonl", func(i int) string { return chat(i, 100, 2) })
	write("most.jsonl", func(i int) string { return chat(i, []int{100, 100, 100, 5}[i%4], 2) })
	write("short.jsonl", func(i int) string { return chat(i, 1, 900) })
	write("documents.jsonl", func(i int) string { return fmt.Sprintf(`{"text": "%s w%d"}`, randommodel.Text(100), 4+i%30) })
	return root
}

func TestAJobSharesItsPromptIfThatSavesTime(t *testing.T) {
	t.Parallel()
	root := promptRoot(t)
	for sets, fraction := range map[string]float64{
		"":                           1,
		"model.mode=full":            1,
		"precision=mixed":            1,
		"shared_prefix=true":         1,
		"data.train=most.jsonl":      0.75,
		"data.train=short.jsonl":     0, // It would save too little.
		"data.train=documents.jsonl": 0, // Every token has a loss.
		"global_batch=1":             0,
		"model.lora_dropout=0.1":     0,
		"local_steps=4":              0,
		"shared_prefix=false":        0,
		"version=0.10":               0,
		"edition=9":                  0,
	} {
		j := resolved(t, root, promptJob, strings.Fields(sets)...)
		spec, want := j.Spec, fraction > 0
		if shares := len(spec.Net.Prefix) > 100; shares != want || spec.PrefixFraction != fraction || spec.Net.Prefix != nil != want {
			t.Errorf("%s: want a prefix in a fraction of %v, got\n%s", sets, fraction, spec.Canonical())
		}
		if (spec.Edition == 13) != spec.Has("shared_prefix") {
			t.Errorf("%s: edition %d for\n%s", sets, spec.Edition, spec.Canonical())
		}
		if note := j.PrefixNote(); strings.Contains(note, fmt.Sprintf("the same %d tokens", len(spec.Net.Prefix))) != want {
			t.Errorf("%s: the note is %q", sets, note)
		}

		texts := [][]byte{resolve.File(spec), spec.Canonical()}
		if sets == "edition=9" { // The canonical text has no version, and such a job drops this default value.
			texts = texts[:1]
		}
		for _, stored := range texts {
			if again := resolved(t, root, string(stored)).Spec.Canonical(); !bytes.Equal(again, spec.Canonical()) {
				t.Errorf("%s: the stored job\n%s\nbecomes\n%s", sets, stored, again)
			}
		}
	}
}

func TestAPrefixThatHasBecomeUselessIsReported(t *testing.T) {
	t.Parallel()
	root := promptRoot(t)
	j := resolved(t, root, string(resolve.File(resolved(t, root, promptJob).Spec)), "local_steps=4")
	if notes := strings.Join(j.Notes(), "\n"); !strings.Contains(notes, "has no effect, because with local_steps") || j.PrefixNote() != "" {
		t.Errorf("the notes are\n%s", notes)
	}
}

func TestAPlanSharesAPrefixOnlyIfThatIsFaster(t *testing.T) {
	t.Parallel()
	root := promptRoot(t)
	seconds := func(j *prepare.Job) float64 {
		c := j.Cost()
		link := cost.Link{BitsPerSecond: c.Plan.BitsPerSecond, Latency: c.Plan.Latency}
		workers := make([]cost.Worker, c.Plan.Machines)
		for i := range workers {
			workers[i] = cost.Worker{Speed: 90e9}
		}
		return c.Seconds(workers, link) + c.Start(len(workers), link)
	}

	for sets, want := range map[string]bool{
		"global_batch=8 scale.machines=8":  false, // With one record on each machine, nothing is saved.
		"global_batch=64 scale.machines=8": true,
		"global_batch=8 scale.machines=2":  true,
	} {
		const planned = promptJob + "scale: {machines: 8, cores: 1, network: 100Gbit, latency: 0s}\nepochs: 50\n"
		j := resolved(t, root, planned, strings.Fields(sets)...)
		old := resolved(t, root, planned, append(strings.Fields(sets), "version=0.10")...)
		if shares := j.Spec.Net.Prefix != nil; shares != want || seconds(j) > seconds(old) {
			t.Errorf("%s: an estimated %.2f s, and %.2f s in version 0.10, for\n%s", sets, seconds(j), seconds(old), j.Spec.Canonical())
		}
		if again := resolved(t, root, string(resolve.File(j.Spec))).Spec; !bytes.Equal(again.Canonical(), j.Spec.Canonical()) {
			t.Errorf("%s: the stored job\n%s\nbecomes\n%s", sets, j.Spec.Canonical(), again.Canonical())
		}
	}
}
