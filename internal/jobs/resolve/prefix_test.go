package resolve_test

import (
	"bytes"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/jobinput/startmodel"
	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/jobs/resolve"
	"github.com/lockstep-ml/lockstep/internal/perf/cost"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/randommodel"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/model"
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
		"":                   1,
		"model.mode=full":    1,
		"precision=mixed":    1,
		"shared_prefix=true": 1,
		"shared_prefix=true data.train=short.jsonl": 1,
		"data.train=most.jsonl":                     0.75,
		"data.train=short.jsonl":                    0, // It would save too little.
		"data.train=documents.jsonl":                0, // Every token has a loss.
		"global_batch=1":                            0,
		"model.lora_dropout=0.1":                    0,
		"local_steps=4":                             0,
		"shared_prefix=false":                       0,
		"edition=9":                                 0,
	} {
		j := resolved(t, root, promptJob, strings.Fields(sets)...)
		spec, want := j.Spec, fraction > 0
		if spec.Has("shared_prefix") != want || want && cost.PrefixFraction(spec) != fraction || spec.Net.Prefix != nil != want {
			t.Errorf("%s: want a prefix in a fraction of %v, got\n%s", sets, fraction, spec.Canonical())
		}
		if want && !strings.Contains(sets, "short.jsonl") && len(spec.Net.Prefix) <= 100 {
			t.Errorf("%s: the prefix has only %d tokens, which is not the whole prompt", sets, len(spec.Net.Prefix))
		}
		if (impliedEdition(t, spec) == 13) != spec.Has("shared_prefix") {
			t.Errorf("%s: edition %d for\n%s", sets, spec.Edition, spec.Canonical())
		}
		if note := j.PrefixNote(); strings.Contains(note, fmt.Sprintf("the same %d tokens", len(spec.Net.Prefix))) != want {
			t.Errorf("%s: the note is %q", sets, note)
		}

		for _, stored := range [][]byte{spec.File(), spec.Text()} {
			if again := resolved(t, root, string(stored)).Spec.Canonical(); !bytes.Equal(again, spec.Canonical()) {
				t.Errorf("%s: the stored job\n%s\nbecomes\n%s", sets, stored, again)
			}
		}
	}
}

// The job gets no prefix because of its data. Later data, like a later cost model, would decide otherwise.
func TestAResolvedJobNeverGainsAPrefix(t *testing.T) {
	t.Parallel()
	root := promptRoot(t)
	spec := resolved(t, root, promptJob, "data.train=short.jsonl").Spec
	for _, stored := range [][]byte{spec.File(), spec.Text()} {
		if again := resolved(t, root, string(stored), "data.train=long.jsonl").Spec; again.Has("shared_prefix") {
			t.Errorf("the stored job\n%s\nbecomes\n%s", stored, again.Canonical())
		}
	}
}

func TestDecliningThePrefixLeavesNoTrace(t *testing.T) {
	t.Parallel()
	root := promptRoot(t)
	for _, sets := range []string{"", "precision=mixed", "precision=mixed edition=9"} {
		with := func(text, set string) *prepare.Job {
			return resolved(t, root, text, append([]string{set}, strings.Fields(sets)...)...)
		}
		for _, text := range []string{promptJob, string(with(promptJob, "shared_prefix=null").Spec.File())} {
			if got := with(text, "shared_prefix=false").Spec; got.Has("shared_prefix") || got.Net.Prefix != nil {
				t.Errorf("%s: got\n%s", sets, got.Canonical())
			}
		}
	}
}

func TestWarningsAboutThePrefix(t *testing.T) {
	t.Parallel()
	root := promptRoot(t)
	stored := string(resolved(t, root, promptJob).Spec.File())
	for _, c := range []struct {
		job, sets, want string
		note            bool
	}{
		{promptJob, "", "", true},
		{stored, "workers.min=2", "", true},
		{stored, "workers.min=8", "on 8 workers a step is estimated to be slower", true},
		{stored, "local_steps=4", "because with local_steps", false},
		{stored, "data.train=most.jsonl", "do not begin with the tokens", false},
		{stored, "data.train=most.jsonl shared_prefix=true", "", true},
		{stored, "shared_prefix=false", "", false},
		{stored, "shared_prefix.enabled=false", "tokens has no effect", false},
		{stored + "scale: {machines: 8, cores: 1, network: 100Gbit, latency: 0s}\n", "epochs=50", "faster without it", false},
		{promptJob, "shared_prefix.tokens=[1,2,3]", "do not begin with the tokens", false},
		{promptJob, "shared_prefix.fraction=0.5", "fraction is ignored", true},
		{promptJob, "shared_prefix.tokens=[1,99999]", "token 99999 is outside the model's vocabulary of 512 tokens", false},
		{promptJob, "model.lora_dropout=0.1", "as dropout does; to share the tokens, remove lora_dropout, which is 0.1", false},
		{promptJob, "model.lora_dropout=0.1 data.train=most.jsonl shared_prefix=true", "75 % of the records begin with", false},
		{promptJob, "model.lora_dropout=0.1 data.train=short.jsonl", "", false},
		{promptJob, "model.lora_dropout=0.1 data.train=short.jsonl shared_prefix=true", "as dropout does", false},
		{promptJob, "shared_prefix=true data.train=documents.jsonl", "not chats or prompts", false},
		{promptJob, "shared_prefix=true edition=9", "needs edition 13", false},
	} {
		j, got := resolved(t, root, c.job, strings.Fields(c.sets)...), ""
		for _, w := range j.Warnings() {
			if w.Field == "shared_prefix" {
				got += w.Message
			}
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") || (j.PrefixNote() != "") != c.note {
			t.Errorf("%s: the warning is %q, want %q; the note is %q", c.sets, got, c.want, j.PrefixNote())
		}
	}

	if j := resolved(t, root, stored); resolve.PrefixSlowdown(j, 2) != "" || !strings.Contains(resolve.PrefixSlowdown(j, 100), "on 8 workers") {
		t.Errorf("the warning for 2 workers is %q, and for 100 %q", resolve.PrefixSlowdown(j, 2), resolve.PrefixSlowdown(j, 100))
	}
	if _, err := job.Decode("job.yaml", []byte(stored), []string{"shared_prefix.tokens=[]"}); err == nil || !strings.Contains(err.Error(), "must not be empty") {
		t.Errorf("a prefix without tokens gives the error %v", err)
	}
}

func TestTheSettingsShowThatAPrefixWasRefused(t *testing.T) {
	t.Parallel()
	settings := resolve.Settings(resolved(t, promptRoot(t), promptJob, "model.lora_dropout=0.1", "shared_prefix=true").Spec)
	for _, s := range settings {
		if s.Path == "shared_prefix" && s.Value == "false" && strings.Contains(s.Reason, "lora_dropout") {
			return
		}
	}
	t.Errorf("the settings are %v", settings)
}

func TestARefusedPrefixDoesNotAffectTheEstimates(t *testing.T) {
	t.Parallel()
	root := promptRoot(t)
	stored := string(resolved(t, root, promptJob, "data.train=most.jsonl").Spec.File())
	const dropout = "model[0].pretrained.lora_dropout=0.1"
	if got, want := resolved(t, root, stored, dropout).Cost(), resolved(t, root, stored, dropout, "shared_prefix=false").Cost(); !reflect.DeepEqual(got, want) {
		t.Errorf("the cost is %+v, want %+v", got, want)
	}
}

// Records of this length are computed one at a time, so the prefix saves no activations.
func TestAPrefixThatNeedsMoreMemoryIsNotADefault(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	noError(t, randommodel.Llama{Vocabulary: 512, Width: 128, Inner: 32, Layers: 64, Heads: 2, KVHeads: 2, Tied: true}.Write(root))
	config, err := os.ReadFile(filepath.Join(root, "config.json"))
	noError(t, err)
	hubtest.Write(t, root, "config.json", strings.Replace(string(config), "{", `{"max_position_embeddings": 8192, `, 1))
	const chat = `{"messages": [{"role": "system", "content": %q}, {"role": "user", "content": "w4"}, {"role": "assistant", "content": "w5"}]}` + "\n"
	hubtest.Write(t, root, "long.jsonl", strings.Repeat(fmt.Sprintf(chat, randommodel.Text(6000)), 16))

	whole := resolved(t, root, promptJob, "data.length=8192", "global_batch=8")
	if notes := strings.Join(whole.Notes(), "\n"); whole.Spec.Net.Prefix != nil || !strings.Contains(notes, "needs more memory") {
		t.Errorf("a prefix of %d tokens, and the notes\n%s", len(whole.Spec.Net.Prefix), notes)
	}

	// A worker of a cluster holds the keys and values, their gradient, and a copy for verification.
	shared := resolved(t, root, promptJob, "data.length=8192", "global_batch=8", "shared_prefix=true")
	copies := (shared.MinMemory(1) - whole.MinMemory(1)) / shared.Cost().Prefix.Bytes
	if !(math.Abs(copies-3) < 0.1) || !strings.Contains(shared.MemoryAdvice(), "shared_prefix=false") {
		t.Errorf("the estimate has %.2f copies of the keys and values, and the advice is %q", copies, shared.MemoryAdvice())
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
		old := resolved(t, root, planned, append(strings.Fields(sets), "shared_prefix=false")...)
		if shares := j.Spec.Net.Prefix != nil; shares != want || seconds(j) > seconds(old) {
			t.Errorf("%s: an estimated %.2f s, and %.2f s without a prefix, for\n%s", sets, seconds(j), seconds(old), j.Spec.Canonical())
		}
		if note := j.ScaleNote(); strings.Contains(note, "shared_prefix false (the plan is faster without it") == want {
			t.Errorf("%s: the note is %q", sets, note)
		}
		if again := resolved(t, root, string(j.Spec.File())).Spec; !bytes.Equal(again.Canonical(), j.Spec.Canonical()) {
			t.Errorf("%s: the stored job\n%s\nbecomes\n%s", sets, j.Spec.Canonical(), again.Canonical())
		}
	}
}

func TestAModelWithAPrefixNeedsThisRelease(t *testing.T) {
	t.Parallel()
	root := promptRoot(t)
	for set, want := range map[string]bool{"shared_prefix=true": true, "shared_prefix=false": false} {
		j := resolved(t, root, promptJob, set, "edition=10")
		metadata, err := model.Metadata(j.Spec, j.Train.Manifest)
		noError(t, err)
		if reader := metadata[startmodel.MetaReader]; (reader == "0.11") != want {
			t.Errorf("%s: the oldest reader is %q", set, reader)
		}
	}
}

func TestAPrefixOnANetworkWithoutTokensGivesAWarning(t *testing.T) {
	t.Parallel()
	const table = "data: {format: csv, train: numbers.csv, target: y}\nloss: mse\nmodel: [{dense: 1}]\n" +
		"optimizer: {sgd: 0.1}\nglobal_batch: 8\nepochs: 1\nshared_prefix: {tokens: [1, 2]}\n"
	warnings := resolved(t, scaleRoot(t), table).Warnings()
	if !strings.Contains(fmt.Sprint(warnings), "shared_prefix") {
		t.Errorf("no warning names shared_prefix: %v", warnings)
	}
}
