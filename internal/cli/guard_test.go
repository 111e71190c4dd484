package cli

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/userio/outfile"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
)

// destructiveLines returns command lines that end with an output which is one of their inputs.
func destructiveLines() []string {
	return []string{
		"train prices.csv --target price --out prices.csv",
		"train prices.csv --target price --test new.csv --out new.csv",
		"train job.yaml --out job.yaml",
		"train job.yaml --set data.train=p*.csv --out prices.csv",
		"train job.yaml --unfinished --checkpoint-dir kept --out prices.csv",
		"train job.yaml --set start.weights=m.safetensors --trace m.safetensors",
		"train job.yaml --set start.weights=m.onnx --out m.onnx",
		"train job.yaml --epoch-file prices.csv",
		"train job.yaml --corpus . --out corpus.jsonl",
		"train job.yaml --retriever m.safetensors --out m.safetensors",
		"demo --config c.yaml --out c.yaml",
		"submit job.yaml --out job.yaml",
		"cv job.yaml --out prices.csv",
		"cv splits --target price --out splits/test.csv",
		"cv splits --target price --out splits/valid.csv",
		"cv job.yaml --set data.test=new.csv --out new.csv",
		"train splits --target price --out splits/stores.csv",
		"train splits --target price --test new.csv --out splits/test.csv",
		"init splits --target price --force --out splits/test.csv",
		"tune search.yaml --out new.csv",
		"tune search.yaml --study m.safetensors",
		"tune search.yaml --out search.yaml",
		"tune job.yaml --study job.yaml",
		"tune job.yaml --search c.yaml --out c.yaml",
		"tune job.yaml --study prices.csv",
		"init prices.csv --target price --force --out prices.csv",
		"validate job.yaml --gradients prices.csv",
		"predict m.safetensors --records new.csv --out ./new.csv",
		"predict m.safetensors --records n*.csv --out new.csv",
		"predict m.safetensors --records - --out new.csv",
		"predict m.safetensors --records new.csv --format csv --out m.safetensors",
		"predict m.safetensors --records new.csv --job job.yaml --out prices.csv",
		"predict m.safetensors --data train --job job.yaml --out prices.csv",
		"predict base --records new.csv --out base/tokenizer.json",
		"eval m.safetensors --records new.csv --errors 1 --out new.csv",
		"explain m.safetensors --records a.png --out a.png",
		"sample m.safetensors --job a.png --out a.png",
		"export m.safetensors --onnx m.safetensors",
		"export m.safetensors --gguf m.safetensors",
		"export m.safetensors --job job.yaml --safetensors job.yaml",
		"export base --safetensors base/model.safetensors",
		"import m.onnx --config c.yaml --out c",
		"download job-1 --tls-key key.pem --out key.pem",
		"trace job-1 --tls-ca key.pem --out key.pem",
		"cluster backup --tls-cert key.pem key.pem",
		"worker --tls-key key.pem --audit key.pem",
		"up --dir key.pem --config c.yaml --audit c.yaml",
		"join --token key.pem --audit key.pem",
	}
}

func TestNoOutputReplacesAnInput(t *testing.T) {
	dir, _, _ := untrained(t)
	copied := os.CopyFS(dir+"/base", os.DirFS(hubtest.Folder(t, "bert")))
	t.Chdir(dir)
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	for _, name := range []string{"c.yaml", "key.pem", "a.png", "corpus.jsonl"} {
		write(t, name, "{}\n")
	}
	write(t, "search.yaml", pricesJob+"search: {fields: {data.train: [prices.csv, new.csv], start.weights: [m.onnx, m.safetensors]}}\n")
	labeled, unlabeled := &fstest.MapFile{Data: []byte(pricesCSV(1))}, &fstest.MapFile{Data: []byte("a,b\n1,2\n")}
	split := os.CopyFS("splits", fstest.MapFS{"train.csv": labeled, "valid.csv": labeled, "test.csv": unlabeled, "stores.csv": unlabeled})
	write(t, "new.csv", pricesCSV(2))
	_, exported := typed(t, "export", "m.safetensors", "--onnx", "m.onnx", "--safetensors", "m.safetensors") // a model may be written anew
	stdin, err := os.Open("new.csv")
	if err := errors.Join(copied, split, exported, err); err != nil {
		t.Fatal(err)
	}
	defer stdin.Close()
	noCluster := httptest.NewServer(http.NotFoundHandler()) // a command without a guard must not reach a real one
	defer noCluster.Close()
	for _, line := range destructiveLines() {
		args, root := strings.Fields(line), Program{}.root()
		output := args[len(args)-1]
		if cmd, _, _ := root.Find(args); cmd.Flag("tls-ca") != nil && !slices.Contains([]string{"cv", "tune", "up"}, args[0]) {
			args = append(args, "--coordinators="+noCluster.Listener.Addr().String())
		}
		before, _ := os.ReadFile(output)
		root.SetIn(stdin)
		root.SetOut(io.Discard)
		root.SetErr(io.Discard)
		if err := execute(t.Context(), root, args); !usererr.IsUsage(err) || !strings.Contains(err.Error(), "is an input") {
			t.Errorf("%s: %v, want a refusal", line, err)
		}
		if after, _ := os.ReadFile(output); !slices.Equal(before, after) {
			t.Fatalf("%s changes its input", line)
		}
	}
}

func TestJobFileMayBeRewrittenInPlace(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "prices.csv", pricesCSV(1))
	write(t, "job.yaml", "name: a\ndata: {train: prices.csv, target: price}\nmodel: auto\n")
	typedLine(t, "init job.yaml --force --out job.yaml")
	write(t, "s.yaml", "{}\n") // stops the search after the guard
	if _, err := typed(t, strings.Fields("tune job.yaml --coordinators= --search s.yaml --out job.yaml")...); err == nil || !strings.Contains(err.Error(), "s.yaml has no search") {
		t.Error(err)
	}
}

// A new flag for a file needs a decision: an output gets a call of outfile.Guard and one of destructiveLines, and
// an input of a command with outputs goes into outfile.OfFlag.
func TestEveryFileFlagIsGuarded(t *testing.T) {
	namesFile := regexp.MustCompile(`(?i)\b(out|files?|paths?|folders?|dir|directory|certificate|writes?|written|saves?)\b`)
	decided := strings.Fields("job records set test data-root model text-encoder image-encoder " + // inputs of outfile.Job and outfile.Records
		"runs checkpoint-dir state-dir dir data-dir data-cache data-roots save-to authority mlflow tensorboard hf " + // folders with files of their own
		"keep-cert labels tools https-cert token-file base " + // inputs of commands without outputs
		"epoch-file optimizer-file continue-job " + // temporary files of a parent process
		"mirror split-time keep top advertise join listen copy-checkpoints format input") // not files
	var visit func(cmd *cobra.Command)
	visit = func(cmd *cobra.Command) {
		name := strings.TrimPrefix(cmd.CommandPath(), "lockstep ")
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			tested := func(line string) bool {
				words := strings.Fields(line)
				return strings.HasPrefix(line, name+" ") && words[len(words)-2] == "--"+f.Name
			}
			isText := strings.HasPrefix(f.Value.Type(), "string") || f.Value.Type() == "func"
			if isText && namesFile.MatchString(f.Name+" "+f.Usage) && outfile.OfFlag(f) == nil && !slices.Contains(decided, f.Name) && !slices.ContainsFunc(destructiveLines(), tested) {
				t.Errorf("%s --%s may name a file, but is neither a tested output nor a known input", name, f.Name)
			}
		})
		for _, sub := range cmd.Commands() {
			visit(sub)
		}
	}
	visit(Program{}.root())
}
