package cli

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func writeBelow(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(path.Dir(name), 0o700); err != nil {
		t.Fatal(err)
	}
	write(t, name, text)
}

// filesOfJob returns the files of each split of a job, without their folder d and their extension.
func filesOfJob(t *testing.T, text string) map[string][]string {
	t.Helper()
	spec, err := job.Decode("job.yaml", []byte(text), nil)
	if err != nil {
		t.Fatal(err, text)
	}

	splits := map[string][]string{}
	for field, name := range spec.Data.Fields() {
		files, err := spec.Data.FilesOf(t.Context(), ".", field, name)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range files {
			split := strings.TrimPrefix(field, "data.")
			splits[split] = append(splits[split], strings.TrimSuffix(filepath.ToSlash(file)[len("d/"):], path.Ext(file)))
		}
	}
	return splits
}

// describeInWebUI returns the job that the page for submitting gets for an upload.
func describeInWebUI(t *testing.T, address, target string, upload []*pb.UploadFile) string {
	var files []map[string]any
	for _, f := range upload {
		files = append(files, map[string]any{"path": f.Path, "sha256": fmt.Sprintf("%x", f.Sha256), "size": f.Size})
	}
	body, _ := json.Marshal(map[string]any{"upload": files, "target": target})
	answer, err := http.Post("http://"+address+"/api/files/describe", "application/json", bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	defer answer.Body.Close()

	var found pb.DescribeUploadResponse
	if text, err := io.ReadAll(answer.Body); err != nil || json.Unmarshal(text, &found) != nil || found.JobYaml == "" {
		t.Fatalf("%v: %s", err, text)
	}
	return found.JobYaml
}

// python/tests/test_splits.py reads the same table.
func TestAllWaysFindTheSameSplits(t *testing.T) {
	tier.From(t, tier.CI)
	var table struct {
		Kinds []struct {
			Name, Extension, Text string
			Flags                 struct{ Target, Model string }
		}
		Forms []struct {
			Name, Path, Card string
			Splits           map[string][]string
			Others           []string
		}
	}
	if err := json.Unmarshal(contentOf(t, "testdata/splits.json"), &table); err != nil {
		t.Fatal(err)
	}
	tinyLanguageModel(t, "qwen2")
	base, _ := filepath.Abs("base")
	address := startCoordinator(t)
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()

	for _, kind := range table.Kinds {
		for _, form := range table.Forms {
			t.Run(kind.Name+" as "+form.Name, func(t *testing.T) {
				t.Chdir(t.TempDir())
				for _, name := range append(slices.Concat(slices.Collect(maps.Values(form.Splits))...), form.Others...) {
					if writeBelow(t, "d/"+name+kind.Extension, kind.Text); kind.Text == "" {
						writeImageTar(t, "d/"+name+kind.Extension, 0, "")
					}
				}
				write(t, "d/README.md", form.Card)

				r := &pb.DescribeUploadRequest{Path: strings.Replace(form.Path, ".EXT", kind.Extension, 1), Target: kind.Flags.Target}
				if kind.Flags.Model != "" {
					r.Model = base
				}
				line := commandLine(r)
				r.Upload = sendFolder(t, pb.NewFilesClient(conn))
				found, err := pb.NewUploadsClient(conn).Describe(t.Context(), r)
				if err != nil {
					t.Fatal(err)
				}
				typedLine(t, "init --out job.yaml "+line)

				jobs := map[string]string{"command": readText(t, "job.yaml"), "gRPC": found.JobYaml}
				chosen := slices.DeleteFunc(r.Upload.Files, func(f *pb.UploadFile) bool { // a visitor picks the files, and names no model
					matches, _ := path.Match(r.Path, f.Path)
					return r.Path != "d" && !matches
				})
				jobs["web UI"] = describeInWebUI(t, address, r.Target, chosen)
				if r.Path != "d" { // its job names the folder of just those
					for _, name := range form.Others {
						if err := os.Remove("d/" + name + kind.Extension); err != nil {
							t.Fatal(err)
						}
					}
				}
				for way, text := range jobs {
					if diff := cmp.Diff(form.Splits, filesOfJob(t, text)); diff != "" {
						t.Errorf("%s (-want +got):\n%s", way, diff)
					}
				}
			})
		}
	}
}

// toyFormat is JSON Lines in base64. TestMain registers it, and no other code knows it.
func toyFormat() filekind.Kind {
	return filekind.Kind{Class: filekind.JSONLines, Name: "toy", Extensions: []string{".toy"}, Magic: []string{"TOY\x01"},
		Unpack: func(file io.Reader, _ int64) (io.Reader, error) {
			_, err := io.CopyN(io.Discard, file, 4)
			return base64.NewDecoder(base64.StdEncoding, file), err
		}}
}

func TestAFormatIsRegisteredInOnePlace(t *testing.T) {
	tier.From(t, tier.CI)
	tinyLanguageModel(t, "qwen2")
	for name, n := range map[string]int{"train-0": 30, "train-1": 20, "test": 12} {
		var text []byte
		for i := range n {
			text = fmt.Appendf(text, `{"x": %d.5, "prompt": "%c", "completion": "%s"}`+"\n", i*n%17, 'a'+i%3, []string{"yes", "no"}[i%2])
		}
		writeBelow(t, "d/"+name+".toy", "TOY\x01"+base64.StdEncoding.EncodeToString(text))
	}

	for _, c := range [][2]string{
		{"train d --target completion --set steps=1 --workers 1 --threads 1 --runs none --out m.safetensors", "test accuracy"},
		{"validate d --model base", "50 training"},
		{"submit d --target completion --upload always -c=" + startCoordinator(t), "sending 3 files"},
		{"predict m.safetensors --records d/test.toy --format csv --keep x", "12.5"},
		{"verify m.safetensors --data-root d --data-only", ""},
	} {
		if out := typedLine(t, c[0]); !strings.Contains(out, c[1]) {
			t.Errorf("%s: want %q in\n%s", c[0], c[1], out)
		}
	}
}

// Each rule reaches a new job whose data need it, and no other job.
func TestNewRulesForImagesReachOnlyNewJobs(t *testing.T) {
	t.Chdir(t.TempDir())
	images := func(folder string, level int, classes ...string) {
		for i := range 4 * len(classes) {
			value := level + 15*i
			writeBelow(t, fmt.Sprintf("%s/%s/%d.pgm", folder, classes[i%len(classes)], i), "P5 2 1 65535\n"+string([]byte{byte(value >> 8), byte(value), byte(level >> 8), 0}))
		}
	}
	images("offset", 32768, "a", "b")
	images("dim", 0, "a", "b")
	images("nfd", 0, "mu\u0302re", "b")
	images("nfc", 0, "m\u00fbre", "b")
	images("unlabeled", 0, "-1", "0", "1", "2")
	images("moods", 0, "-1", "0", "1")
	images("held/train", 0, "0", "1")
	images("held/test", 0, "-1", "0", "1")
	images("signs", 0, "-1", "1")
	images("scale", 0, "-2", "-1", "0")
	write(t, "job.yaml", "name: a\ndata: {format: images, train: dim, size: 1}\nmodel: [flatten, dense]\nloss: cross_entropy\noptimizer: adam\nepochs: 1\nglobal_batch: 4\nlanes: 1\n")

	newFields := regexp.MustCompile(`black_level: \d+|decoder: \d|skip_unlabeled: \w+`)
	for _, c := range []struct {
		set, fields, classes, warning string
	}{
		{"seed=0", "", "a b", ""},
		{"data.train=offset", "black_level: 32768", "a b", ""},
		{"resolved=true data.train=offset", "", "a b", "only from 32768 to 32895"},
		{"resolved=true data.train=offset", "", "a b", "black_level=32768"},
		{"data.train=nfd data.test=nfc", "decoder: 3", "b m\u00fbre", ""},
		{"data.train=nfc", "", "b m\u00fbre", ""},
		{"data.train=nfd", "", "b mu\u0302re", ""},
		{"data.train=unlabeled", "", "-1 0 1 2", "-1 is trained as a class"},
		{"nfd", "decoder: 3", "b m\u00fbre", ""},
		{"nfd data.decoder=2", "", "b mu\u0302re", ""},
		{"unlabeled", "skip_unlabeled: true", "0 1 2", "labeled -1"},
		{"unlabeled data.skip_unlabeled=false", "", "-1 0 1 2", ""},
		{"moods", "", "-1 0 1", "-1 is trained as a class"},
		{"held", "skip_unlabeled: true", "0 1", "labeled -1"},
		{"signs", "", "-1 1", ""},
		{"scale", "", "-2 -1 0", ""},
	} {
		f := &jobfile.File{Path: "job.yaml", Overrides: strings.Fields(c.set), Log: io.Discard}
		if !strings.Contains(f.Overrides[0], "=") { // the folder of a one-line command
			f.Path, f.Overrides, f.Auto = f.Overrides[0], f.Overrides[1:], new(jobfile.Auto)
		}
		checked, err := jobfile.Check(t.Context(), f)
		if err != nil {
			t.Fatal(c.set, err)
		}
		resolved := string(checked.Spec.File())
		fields, classes := strings.Join(newFields.FindAllString(resolved, -1), " "), strings.Join(checked.Train.Fit.Classes, " ")
		if fields != c.fields || classes != c.classes || !strings.Contains(fmt.Sprint(checked.Warnings), c.warning) {
			t.Errorf("%s: got %q with the classes %q and %v", c.set, fields, classes, checked.Warnings)
		}
		implied, err := checked.Spec.With(job.Setting{Path: "edition"})
		if err != nil {
			t.Fatal(c.set, err)
		}
		if (implied.Edition == 12) != (c.fields != "") {
			t.Errorf("%s: the fields imply edition %d", c.set, implied.Edition)
		}

		write(t, "resolved.yaml", resolved)
		if again, err := jobfile.Check(t.Context(), &jobfile.File{Path: "resolved.yaml", Log: io.Discard}); err != nil || string(again.Spec.File()) != resolved {
			t.Errorf("%s: resolving again changes the job (%v)", c.set, err)
		}
	}
}

func TestMinusOneInTables(t *testing.T) {
	t.Chdir(t.TempDir())
	table := func(name string, labels ...string) {
		text := "x,label\n"
		for i := range 60 {
			text += fmt.Sprintf("%d.5,%s\n", i*7%23-1, labels[i%len(labels)])
		}
		writeBelow(t, name, text)
	}
	table("snli.csv", "0", "1", "2", "-1")
	table("floats.csv", "0.0", "1.0", "2.0", "-1.0")
	table("typeset.csv", "0", "1", "2", "\u22121")
	table("outliers.csv", "-1", "0")
	table("rare.csv", append(slices.Repeat(strings.Fields("0 1 2 3 4 5 6 7 8 9 10"), 5), "-1", "0", "1", "2", "3")...)
	table("scale.csv", append(slices.Repeat(strings.Fields("-1 0 1 2 3 4 5 6 7 8"), 5), strings.Fields("-1 0 1 2 3 4 5 6 7 -2")...)...)
	table("svm/train.csv", "-1", "1")
	table("svm/test.csv", "-1")
	table("partly/train.csv", "0", "1")
	table("partly/test.csv", "0", "1", "-1")
	table("signs.csv", "-1", "1")
	table("accents.csv", "mu\u0302re", "m\u00fbre", "b")
	table("glue/train.csv", "0", "1")
	table("glue/test.csv", "-1")
	write(t, "snli.jsonl", strings.Repeat(`{"x": 1.5, "label": 0}`+"\n"+`{"x": -1, "label": 1}`+"\n"+`{"x": 3, "label": -1}`+"\n", 20))
	write(t, "own.yaml", "name: a\ndata: {format: csv, train: snli.csv, target: label, columns: {label: category}}\nmodel: [dense]\nloss: cross_entropy\noptimizer: adam\nepochs: 1\nglobal_batch: 4\nlanes: 1\n")

	for _, c := range []struct {
		path, set, classes string
		records            int64
	}{
		{"snli.csv", "", "0 1 2", 45}, {"snli.jsonl", "", "-1 0 1", 60}, {"snli.jsonl", "data.skip_unlabeled=true", "0 1", 40}, {"floats.csv", "", "0.0 1.0 2.0", 45}, {"own.yaml", "data.skip_unlabeled=true", "0 1 2", 45},
		{"typeset.csv", "", "0 1 2", 45}, {"glue", "", "0 1", 60}, {"signs.csv", "", "-1 1", 60}, {"accents.csv", "", "b m\u00fbre", 60},
		{"own.yaml", "seed=0", "-1 0 1 2", 60}, {"snli.csv", "data.skip_unlabeled=false", "-1 0 1 2", 60},
		{"partly", "", "0 1", 100}, {"outliers.csv", "", "-1 0", 60}, {"svm", "", "-1 1", 120},
		{"rare.csv", "", "0 1 2 3 4 5 6 7 8 9 10", 59}, {"scale.csv", "", "-2 -1 0 1 2 3 4 5 6 7 8", 60},
		{"snli.csv", "data.columns.label=number", "", 60},
	} {
		f := &jobfile.File{Path: c.path, Auto: &jobfile.Auto{Target: "label"}, Overrides: strings.Fields(c.set), Log: io.Discard}
		checked, err := jobfile.Check(t.Context(), f)
		if err != nil {
			t.Error(c, err)
			continue
		}
		records := checked.Train.Records
		if checked.Test != nil {
			records += checked.Test.Records
		}
		if classes := strings.Join(checked.Train.Fit.Classes, " "); classes != c.classes || records != c.records || strings.Contains(fmt.Sprint(checked.Warnings), "so such rows are left out") != (records%60 > 0) {
			t.Errorf("%v: %d records of %q, with %v", c, records, classes, checked.Warnings)
		}
	}

	table("blank/train.csv", "0", "1", "2", "-1")
	table("blank/test.csv", "0", "", "")
	writeBelow(t, "stores/train.csv", readText(t, "snli.csv"))
	writeBelow(t, "stores/store.csv", "x,z\n1,2\n")
	if _, err := typed(t, "validate", "stores", "--target", "label"); !strings.Contains(fmt.Sprint(err), `stores/store.csv has no column "label"`) {
		t.Error(err)
	}
	for name, want := range map[string]string{"snli.csv": "means no label", "blank": "test.csv: 40 of 60 rows", "snli.jsonl": "-1 is trained as a class"} {
		if out := typedLine(t, "validate "+name+" --target label"); strings.Count(out, want) != 1 || strings.Contains(out, "target is missing") {
			t.Errorf("%s: want %q once in\n%s", name, want, out)
		}
	}
}

func TestFoldersOfTexts(t *testing.T) {
	tinyLanguageModel(t, "qwen2")
	writeBelow(t, "notes/a.txt", "abc")
	writeBelow(t, "notes/b.txt", "defgh")
	writeBelow(t, "chats/a.jsonl", conversation("a", "b"))
	writeBelow(t, "a.arrow", "\xff\xff\xff\xff\x78\x01\x00\x00\x10\x00")
	write(t, "job.yaml", "name: a\ndata: {format: language, train: notes}\nmodel: base\n")

	for set, want := range map[string]string{
		"data.train=notes":                        "2 records",
		"data.train={path: notes/*.txt, take: 2}": "⟦ab$⟧",
		"data.train={path: notes, skip: 4}":       "⟦efgh$⟧",
		"data.train=chats":                        "such as *.jsonl",
		"data.train=a.arrow":                      `from_file("a.arrow")`,
	} {
		if out, err := typed(t, "data", "job.yaml", "--set", set); !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("%s: want %q in %v\n%s", set, want, err, out)
		}
	}
}

// A search repeats the warnings of its job by their kind, and no others.
func TestSearchWarnsOfItsStartModel(t *testing.T) {
	tier.From(t, tier.CI)
	t.Chdir(t.TempDir())
	text := "x,y\n"
	for i := range 60 {
		text += fmt.Sprintf("%d.5,%c\n", i*7%23, 'a'+i%2)
	}
	write(t, "old.csv", text)
	write(t, "job.yaml", "name: a\ndata: {format: csv, train: old.csv, test: {fraction: 0.2}, target: y, columns: {y: category}}\nmodel: [dense]\nloss: cross_entropy\noptimizer: adam\nepochs: 1\nglobal_batch: 4\nlanes: 1\n")
	write(t, "new.csv", strings.ReplaceAll(text, ".5", ".25"))
	write(t, "search.yaml", strings.Replace(readText(t, "job.yaml"), "old.csv", "new.csv", 1)+"search: {fields: {global_batch: [4, 8]}}\n")
	typedLine(t, "train job.yaml --set data.splitter=2 --workers 1 --threads 1 --runs none --out m.safetensors")

	for _, where := range []string{"--workers 1 --threads 1 --runs none", "--detach -c " + startCoordinator(t)} {
		if out := typedLine(t, "tune search.yaml --trials 1 --set start.weights=m.safetensors --set data.test.seed=5 "+where); !strings.Contains(out, "m.safetensors may have been trained on") {
			t.Errorf("%s:\n%s", where, out)
		}
	}
}
