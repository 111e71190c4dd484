package e2e

import (
	"bytes"
	"fmt"
	"image"
	"image/color"
	"image/png"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// examplesNotRun maps a part of each example that TestExamplesOfTheHelp cannot run to the reason. Package cli still
// checks the flags and arguments of those that call lockstep.
var examplesNotRun = map[string]string{
	"example housing":    "downloads a dataset from the internet",
	"s3://":              "needs an object store",
	"run --hosts":        "logs into other machines",
	"srun ":              "needs Slurm",
	"torchrun ":          "needs PyTorch",
	"mlflow ui":          "is a command of MLflow",
	"tensorboard --log":  "is a command of TensorBoard",
	"--service":          "installs a system service",
	"up --listen 10.0.0": "starts a machine of a cluster; this test starts its own with the first form, and TestJoin runs both",
	"lockstep join":      "starts a machine of a cluster; this test joins its workers that way, and TestJoin restarts one",
	"0.0.0.0:8080":       "would serve a model to other machines",
	"segments.onnx":      "needs a network without a fixed input size, which lockstep does not export",
}

// daemonExample matches the examples of `coordinator` and `worker`. They are not run, because they use fixed ports,
// system directories and the addresses of other machines. TestREADMEOnOneMachine runs both commands without flags.
var daemonExample = regexp.MustCompile(`^(coordinator|worker)\b`)

// servingExamples lists the examples that run until Ctrl-C: their beginning, a flag that selects free ports, and what
// they print once they are ready.
var servingExamples = []struct{ prefix, freePorts, ready string }{
	{"lockstep ui", "--port 0", "Ctrl-C"},
	{"lockstep serve", "--listen 127.0.0.1:0", "serving"},
	{"lockstep up", "--port 0", "Ctrl-C"},
}

// TestExamplesOfTheHelp runs the examples in the help of every command with a shell, on small data and a secured
// cluster. It reads them from the reference of commands, which is generated from the help.
func TestExamplesOfTheHelp(t *testing.T) {
	tier.From(t, tier.All)
	reference := readFile(t, "../../../docs/reference/commands.md")
	u := newHelpUser(t)

	excepted := map[string]bool{}
	for example := range strings.Lines(strings.ReplaceAll(strings.Join(shellBlocks(reference), ""), "\\\n", "")) {
		example = strings.TrimSpace(example)
		skip := daemonExample.MatchString(example)
		for part := range examplesNotRun {
			if strings.Contains(example, part) {
				skip, excepted[part] = true, true
			}
		}
		if !skip {
			t.Run(example, func(t *testing.T) { u.try(t, example) })
		}
	}
	for part := range examplesNotRun {
		if !excepted[part] {
			t.Errorf("no example contains %q any more: delete it from examplesNotRun", part)
		}
	}
}

// helpUser is the administrator of a cluster, who has all the files, models, runs and jobs that the examples mention.
type helpUser struct {
	homes
	files string            // the folder with the user's files
	names *strings.Replacer // replaces the addresses and IDs that the examples make up with real ones
}

// shell returns the command that runs a line in the given folder.
func (u *helpUser) shell(dir, line string) *exec.Cmd {
	cmd := exec.CommandContext(u.context(), "sh", "-ec", line)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), u.home("admin"), "PATH="+bin+":"+os.Getenv("PATH"), "LOCKSTEP_RUNS="+filepath.Join(dir, "runs"))
	return cmd
}

// try runs an example in a copy of the user's files, so that the examples do not depend on each other's outputs.
func (u *helpUser) try(t *testing.T, example string) {
	dir, line := t.TempDir(), u.names.Replace(example)
	noError(t, exec.Command("cp", "-a", u.files+"/.", dir).Run())
	if strings.HasPrefix(line, "lockstep example") || strings.HasPrefix(line, "lockstep init") { // These replace no files.
		noError(t, os.RemoveAll(filepath.Join(dir, "examples")))
		noError(t, os.Remove(filepath.Join(dir, "job.yaml")))
	}

	if strings.HasPrefix(line, "lockstep trace") { // Workers remember the steps of only their last job.
		id := u.run("admin", "", "submit", filepath.Join(dir, "job.yaml"))
		line = "lockstep watch " + id + "; " + strings.Replace(line, "digits-1", id, 1)
	}

	for _, s := range servingExamples {
		if strings.HasPrefix(line, s.prefix) {
			serveOnce(t, u.shell(dir, "exec "+line+" "+s.freePorts), s.ready)
			return
		}
	}
	// One epoch is enough to show that an example works.
	if out, err := u.shell(dir, "export LOCKSTEP_EPOCHS=1; "+line).CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", line, err, out)
	}
}

// serveOnce starts a server, and presses Ctrl-C once it has printed the given text.
func serveOnce(t *testing.T, cmd *exec.Cmd, ready string) {
	pipe, err := cmd.StdoutPipe()
	noError(t, err)
	cmd.Stderr = cmd.Stdout
	noError(t, cmd.Start())

	var out []byte
	interrupted := false
	for part := make([]byte, 4096); err == nil; {
		var n int
		n, err = pipe.Read(part)
		out = append(out, part[:n]...)
		if !interrupted && bytes.Contains(out, []byte(ready)) {
			interrupted = cmd.Process.Signal(os.Interrupt) == nil
		}
	}
	if err := cmd.Wait(); err != nil || !interrupted {
		t.Errorf("%v, want %q in:\n%s", err, ready, out)
	}
}

// helpSetup trains the models that the examples use, each for a few steps, and gives the cluster its jobs and datasets.
const helpSetup = `
lockstep example digits
for name in fashion-vae fashion-dcgan; do cp examples/digits/data/*.gz examples/$name; done
cp -r "$LOCKSTEP_HOME/cluster/authority" certs
lockstep certs --dir certs me
cp certs/ca.pem certs/me.pem certs/me-key.pem .

train() { out=$1; shift; lockstep train "$@" --workers 1 --set steps=2 --out "$out.safetensors"; }
for name in digits housing fashion-vae fashion-dcgan; do train $name examples/$name/job.yaml; done
train shakespeare-gpt examples/shakespeare-gpt/job.yaml --set data.length=8 --set 'model[4].dense.units=null'
train spam mails.csv --target kind
train clothes photos
train intents texts.csv --target category --model hf://tiny/bert --set "data.columns={text: text, other: ignore, score: ignore}"
train chats chats.jsonl --model hf://HuggingFaceTB/SmolLM2-135M-Instruct
train model job.yaml
cp model.safetensors mine.safetensors
cp model.safetensors yours.safetensors
lockstep export digits.safetensors --onnx resnet20.onnx
lockstep export clothes.safetensors --onnx resnet50.onnx

lockstep submit examples/digits/job.yaml --watch --set steps=2
lockstep data add clothes train.csv
`

func newHelpUser(t *testing.T) *helpUser {
	u := &helpUser{homes: newHomes(t, 1), files: t.TempDir()}
	hubtest.Serve(t, map[string]string{"HuggingFaceTB/SmolLM2-135M-Instruct": tinyChatModel(t), "tiny/bert": hubtest.Folder(t, "bert")})
	writeHelpFiles(t, u.files)

	join := regexp.MustCompile(`lockstep (join .*)`).FindStringSubmatch(u.serve("admin", "Ctrl-C", "up", "--listen", u.addresses[0], "--workers", "0"))[1]
	for _, id := range []string{"w1", "w2"} {
		u.serve(id, "session opened", append(strings.Fields(join), "--id", id, "--threads", "1")...)
	}
	if out, err := u.shell(u.files, helpSetup).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	search := u.run("admin", "", "tune", filepath.Join(u.files, "job.yaml"), "--trials", "2", "--detach", "-c", u.addresses[0])
	runs, err := filepath.Glob(filepath.Join(u.files, "runs", "[dh]*-2*"))
	if len(runs) != 2 {
		t.Fatalf("want the runs of digits and housing, got %v, %v", runs, err)
	}
	u.names = strings.NewReplacer("10.0.0.1:7400", u.addresses[0], "digits-search-7", search, "mnist-1", "digits-1", "--data-root /data", "--data-root data",
		"digits-20261219-183301", filepath.Base(runs[0]), "digits-20261219-184512", filepath.Base(runs[1]))
	return u
}

// tinyChatModel returns the folder of a chat model. Its tokenizer is byte-level, because llama.cpp must know the kind of
// tokenizer for an export as GGUF.
func tinyChatModel(t *testing.T) string {
	dir := t.TempDir()
	noError(t, os.CopyFS(dir, os.DirFS("../../models/pretrained/testdata/qwen2")))
	noError(t, os.CopyFS(dir, os.DirFS("../../data/dataset/testdata/letters")))

	letters := readFile(t, filepath.Join(dir, "tokenizer.json"))
	hubtest.Write(t, dir, "tokenizer.json", strings.NewReplacer(`"\n":`, `"Ċ":`, `" ":`, `"Ġ":`).Replace(letters))
	byteLevel := map[string]any{"type": "ByteLevel", "add_prefix_space": false}
	hubtest.Edit(t, dir, "tokenizer.json", map[string]any{"pre_tokenizer": byteLevel, "decoder": byteLevel})
	return dir
}

// writeHelpFiles writes the data and the job files that the examples mention.
func writeHelpFiles(t *testing.T, dir string) {
	write := func(content string, names ...string) {
		for _, name := range names {
			hubtest.Write(t, dir, name, content)
		}
	}
	for _, name := range []string{"housing", "fashion-vae", "fashion-dcgan", "shakespeare-gpt"} {
		file := "examples/" + name + "/job.yaml"
		write(readFile(t, "../../../"+file), file)
	}

	table := "id,patient,ocean_proximity,rooms,churn,cost,price,median_house_value\n"
	sales, mails := "day,shop,units\n", "kind,message\n"
	for i := range 120 {
		table += fmt.Sprintf("%d,%d,%s,%d,%d,%d.5,%d.5,%d.5\n", i, i%20, []string{"near", "far", "bay"}[i%3], i%7, i%2, i%11, i%13, i%17)
		sales += fmt.Sprintf("2026-%02d-%02d,s%d,%d\n", 7+i/2/31, 1+i/2%31, i%2, 10+i%7)
		mails += fmt.Sprintf("%s,you can %s number %d of them today\n", []string{"spam", "ham"}[i%2], []string{"win", "borrow"}[i%2], i)
	}
	write(table, "customers.csv", "visits.csv", "houses.csv", "new.csv", "sold-in-june.csv", "train.csv", "data/train.csv", "parts/all.csv", "examples/housing/housing.csv")
	write(sales, "sales.csv")
	write(mails, "mails.csv")
	write(hubtest.Texts(30), "texts.csv")
	// The examples use test.csv both for prices and for intents.
	write(strings.Replace(strings.ReplaceAll(table, "\n", ",w4 w10,w20,red,0\n"), "w4 w10,w20,red,0", "text,other,category,score", 1), "test.csv")
	write("name: prices\ndata: {format: csv, train: train.csv, validation: {fraction: 0.2}, target: price, columns: {id: ignore, ocean_proximity: category}}\n"+
		"model: [dense: 8, relu, dense: 1]\nloss: mse\noptimizer: adam\nepochs: 2\nglobal_batch: 32\n"+
		"search: {trials: 2, fields: {lr: {from: 0.001, to: 0.1, scale: log}}}\n", "job.yaml")
	write(strings.Repeat(`{"messages": [{"role": "user", "content": "a"}, {"role": "assistant", "content": "yes"}]}`+"\n", 4), "chats.jsonl")
	write(strings.Repeat("ROMEO: she speaks.\n", 40), "examples/shakespeare-gpt/input.txt", "beginning.txt")

	classes := []string{"coat", "dress"}
	write(strings.Join(classes, "\n")+"\n", "imagenet.txt")
	for i := range 20 {
		pixels, file := image.NewRGBA(image.Rect(0, 0, 16, 16)), &bytes.Buffer{}
		for at := range 16 * 16 {
			pixels.Set(at%16, at/16, color.RGBA{R: byte(at * i), G: byte(200 * (i % 2)), B: byte(at), A: 255})
		}
		noError(t, png.Encode(file, pixels))
		name := fmt.Sprintf("%s/%d.png", classes[i%2], i)
		write(file.String(), "photos/"+name, "data/clothes/"+name)
	}
}
