package e2e

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

const contrastiveJob = `name: pairs
data:
  {format: csv, train: pairs.csv, validation: pairs.csv, test: pairs.csv, columns: {a: text, b: text, c: text}, inputs: {anchor: a, positive: b, negative: c}}
model: [{embedding: 8}, {dropout: 0.1}, sequence_pool, {dense: 4}]
loss: contrastive
metrics: [retrieval_accuracy]
optimizer: adam
global_batch: 6
lanes: 3
workers: {verify: 0.5}
`

// The last batch of an epoch and of an evaluation has one record, so some workers have none.
func TestOneHashWithNegativesFromAllWorkers(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir, table := t.TempDir(), "a,b,c\n"
	for i := range 61 {
		table += fmt.Sprintf("w%d w%d,w%d w%d w%d,w%d\n", i%7, i%5, i%5, i%3, i%7, i%11)
	}
	job := filepath.Join(dir, "job.yaml")
	noError(t, os.WriteFile(job, []byte(contrastiveJob), 0o600))
	noError(t, os.WriteFile(filepath.Join(dir, "pairs.csv"), []byte(table), 0o600))
	newMixedCluster(t, withoutFiles(t)).oneHash(job)
}

// Rows have 1 or 2 positives and 0 to 3 negatives.
func TestOneHashWithListsOfNegatives(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	rows := ""
	for i := range 31 {
		negatives := []string{fmt.Sprintf(`"w%d"`, 20+i%11), `"w31 w32"`, fmt.Sprintf(`"w33 w%d"`, 4+i)}[:i%4]
		rows += fmt.Sprintf(`{"query": "w%d", "pos": ["w%d w5"%s], "neg": [%s]}`+"\n", 4+i, 10+i%7, strings.Repeat(`, "w6"`, i%2), strings.Join(negatives, ", "))
	}
	cluster := newMixedCluster(t, withoutFiles(t))
	for _, output := range []string{"embedding", "head"} {
		dir := hubtest.Folder(t, "bert")
		hubtest.Write(t, dir, "rows.jsonl", rows)
		hubtest.Write(t, dir, "job.yaml", `name: lists
data: {format: csv, train: rows.jsonl, test: {fraction: 0.2}, columns: {query: text, pos: text, neg: text}, prompts: {query: "w4 "}}
model: {pretrained: ., output: `+output+`}
global_batch: 6
lanes: 3
`)
		cluster.oneHash(filepath.Join(dir, "job.yaml"))
	}
}

// What train reports before and after is what eval gives for the start weights and for the model.
func TestTrainMeasuresRetrieval(t *testing.T) {
	tier.From(t, tier.All)
	t.Parallel()
	dir, rows := hubtest.Folder(t, "bert"), ""
	for i := range 16 {
		rows += fmt.Sprintf(`{"query": "w%d", "pos": ["w%d"]}`+"\n", 4+i, 20+i)
	}
	hubtest.Write(t, dir, "rows.jsonl", rows)
	hubtest.Write(t, dir, "job.yaml", "name: find\ndata: {format: csv, train: rows.jsonl, test: rows.jsonl, columns: {query: text, pos: text}}\n"+
		"model: {pretrained: ., dropout: false}\noptimizer: {adam: {lr: 0.02}}\nepochs: 20\n")
	type report struct{ Metrics, Before map[string]float64 }
	run := func(args ...string) report {
		var result struct{ Retrieval report }
		lines := strings.Split(strings.TrimSpace(lockstep(t, append(args, "--json")...)), "\n")
		noError(t, json.Unmarshal([]byte(lines[len(lines)-1]), &result))
		return result.Retrieval
	}
	job, model := filepath.Join(dir, "job.yaml"), filepath.Join(dir, "m.safetensors")
	got := run("train", job, "--out", model)
	before, after := run("eval", "--job", job).Metrics, run("eval", model, "--job", job).Metrics
	if !maps.Equal(got.Before, before) || !maps.Equal(got.Metrics, after) || after["ndcg@10"] <= before["ndcg@10"] {
		t.Errorf("train gives %v, eval %v and %v", got, before, after)
	}
}
