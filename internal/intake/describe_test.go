package intake

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"go.uber.org/zap"

	"github.com/lockstep-ml/lockstep/internal/base/child"
	spelling "github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/job"
	"github.com/lockstep-ml/lockstep/pkg/nn"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestDescribe(t *testing.T) {
	type files = map[string]string
	const table, image = "a,y\n1,2\n3,4\n", "P6 1 1 255\nabc"
	for _, c := range []struct {
		files              files
		target, want, note string
	}{
		{files{"s/jan.csv": table, "s/feb.csv": table, "s/mar.csv": table}, "", `y of ["a" "y"], train s 6`, ""},
		{files{"jan.csv": table, "feb.csv": table}, "a", `a of ["a" "y"], train . 4`, ""},
		{files{"My Flats.csv": "\"a; b\";Gr\xf6\xdfe\r\n1;2\r\n"}, "", `Größe of ["a; b" "Größe"], train My Flats.csv 1`, ""},
		{files{"t.csv": "a,y,\n1,2,\n3,4,\n"}, "", `y of ["a" "y"], train t.csv 2`, ""},
		{files{"t.csv": "a,\"y,z\"\n1,2\n"}, "", `y,z of ["a" "y,z"], train t.csv 1`, ""},
		{files{"d/train_1.csv": table, "d/train_2.csv": table, "d/test.csv": table, "d/other.csv": table}, "",
			`y of ["a" "y"], train d/train_[0-9]*.csv 4, test d/test.csv 2`, "left out other.csv"},
		{files{"train.csv": table, "test.csv": "a\n1\n"}, "", `y of ["a" "y"], train train.csv 2`, "test.csv is left out"},
		{files{"uci/iris.data": table}, "", `y of ["a" "y"], train uci 2`, ""},
		{files{"p/train/cat/1.ppm": image, "p/train/dog/1.ppm": image, "p/train/dog/notes.md": "no", "p/val/cat/1.ppm": image}, "",
			` of [], train p/train 2, validation p/val 1`, ""},
		{files{"m/ham/1.txt": "a", "m/ham/2.txt": "b", "m/spam/1.txt": "c", "m/spam/2.txt": "d"}, "", ` of [], train m 4`, ""},
	} {
		tree, content := t.TempDir(), fstest.MapFS{}
		for name, text := range c.files {
			content[name] = &fstest.MapFile{Data: []byte(text)}
		}
		if err := os.CopyFS(tree, content); err != nil {
			t.Fatal(err)
		}
		found, err := describeUpload(t.Context(), job.Reader{}, Request{Files: Files{Tree: tree}, Describe: &pb.DescribeUploadRequest{Target: c.target}})
		if err != nil {
			t.Errorf("%s: %v", c.want, err)
			continue
		}

		got := fmt.Sprintf("%s of %q", found.Target, found.Columns)
		for _, s := range found.Splits {
			got += fmt.Sprintf(", %s %s %d", s.Name, s.Path, s.Records)
		}
		if notes := strings.Join(found.Notes, "\n"); got != c.want || !strings.Contains(notes, c.note) || c.note == "" && notes != "" {
			t.Errorf("got %s with %q, want %s with %q", got, notes, c.want, c.note)
		}
		spec, err := job.Reader{}.Decode("job.yaml", []byte(found.JobYaml), nil)
		if err != nil || spec.Data.Train.Path != found.Splits[0].Path || len(spec.Data.Named()) != len(found.Splits) {
			t.Errorf("%s: the job has other splits: %v\n%s", c.want, err, found.JobYaml)
		} else if found.Target != "" && spec.Value("data.target") != found.Target {
			t.Errorf("%s: the job has another target:\n%s", c.want, found.JobYaml)
		}
	}
}

func TestDescribeLeavesOutModels(t *testing.T) {
	const onHub = "@@hub/o/m/0123456789abcdef0123456789abcdef01234567"
	describe := func(data, model, folder string) string {
		tree, content := t.TempDir(), fstest.MapFS{}
		for name := range strings.FieldsSeq(data) {
			content[name] = &fstest.MapFile{Data: []byte("text,y\nred,a\nblue,b\n")}
		}
		if folder != "" {
			for _, name := range []string{"config.json", "tokenizer.json", "1_Pooling/config.json", "model.safetensors"} {
				content[folder+"/"+name] = &fstest.MapFile{Data: []byte(`{"a": 1}`)}
			}
		}
		if err := os.CopyFS(tree, content); err != nil {
			t.Fatal(err)
		}
		found, err := describeUpload(t.Context(), job.Reader{}, Request{Files: Files{Tree: tree}, Describe: &pb.DescribeUploadRequest{Target: "y", Model: model}})
		if err != nil {
			t.Fatalf("%s with %s: %v", data, folder, err)
		}
		return fmt.Sprint(found)
	}

	// The response includes the numbers of rows, which are counted by the code that reads the job's data.
	for _, data := range []string{"rows.csv", "d/jan.csv d/feb.csv", "jan.csv feb.csv", "train.csv test.csv"} {
		for model, folder := range map[string]string{"hf://o/m": onHub, "./base": "base"} {
			want := describe(data, model, "")
			if got := describe(data, model, folder); got != want {
				t.Errorf("%s with %s:\n got %s\nwant %s", data, model, got, want)
			}
		}
	}
}

func TestDescribeRefusesMistakes(t *testing.T) {
	const table = "a,y\n1,2\n3,4\n"
	parent := t.TempDir()
	if err := os.CopyFS(parent, fstest.MapFS{"tree/a.csv": {Data: []byte(table)}, "tree/b.csv": {Data: []byte(table)}, "outside/train.csv": {Data: []byte(table)}}); err != nil {
		t.Fatal(err)
	}
	for want, r := range map[string]*pb.DescribeUploadRequest{
		"sets test but not path": {Test: "b.csv"},
		"c.csv: ":                {Path: "c.csv"},
		"../outside: ":           {Path: "../outside"},
		"both --user and --item": {User: "a"},
		"remove --target":        {Anomalies: true, Target: "y"},
		"data.period":            {Time: "a", Period: "fortnight"},
	} {
		if _, err := describeUpload(t.Context(), job.Reader{}, Request{Files: Files{Tree: parent + "/tree"}, Describe: r}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", r, err, want)
		}
	}
}

// The web UI has no flags, so what it shows about an unclear folder must not advise any.
func TestDescribeAdvisesWithoutFlags(t *testing.T) {
	for names, want := range map[string]string{
		"a_train.csv a_test.csv b_train.csv b_test.csv":                 "the folder: has several training splits: a_train.csv, b_train.csv; use only one of them",
		"train_fold1.csv train_fold2.csv test_fold1.csv test_fold2.csv": "has the folds",
		"train_jan.csv train_feb.csv test.csv":                          "trained on together",
		"xtrain.csv xtest.csv":                                          "may be meant for testing or validation",
		"d/adult.data d/adult.test":                                     "rename the two files",
		"d/train/good/1.png d/test/good/1.png d/test/crack/1.png":       "no training split with a subfolder",
		"d/report.pdf": "d has no data to train on",
	} {
		tree, content := t.TempDir(), fstest.MapFS{}
		for name := range strings.FieldsSeq(names) {
			content[name] = &fstest.MapFile{Data: []byte("a,y\n1,2\n3,4\n")}
		}
		if err := os.CopyFS(tree, content); err != nil {
			t.Fatal(err)
		}

		found, err := describeUpload(t.Context(), job.Reader{}, Request{Files: Files{Tree: tree}, Describe: &pb.DescribeUploadRequest{}})
		shown := spelling.JobFile.Spell(fmt.Sprintln(err) + strings.Join(found.GetNotes(), "\n"))
		if !strings.Contains(shown, want) {
			t.Errorf("%s: got %q, want %q", names, shown, want)
		}
		if strings.Contains(shown, "--") {
			t.Errorf("%s: %q advises a flag", names, shown)
		}
	}
}

func TestShardBytesCountOnlyTheData(t *testing.T) {
	list := &blobstore.List{Root: "/home"}
	for i := range 1000 {
		for _, folder := range []string{"photos", "photos2"} {
			list.Files = append(list.Files, blobstore.Entry{Path: fmt.Sprintf("/home/%s/cat/%d.jpg", folder, i), File: blobstore.File{Size: 50_000}})
		}
	}
	r := &pb.SubmitRequest{JobYaml: []byte("name: a\ndata: {format: images, train: photos, size: 100}\nmodel: auto")}
	in := New(nn.Kinds{}, child.Config{}, time.Minute, zap.NewNop())
	got := in.ShardBytes(t.Context(), r, list, list)
	if pixels := int64(1000 * 100 * 100); got < pixels || got > 3*pixels+4000 {
		t.Errorf("got %d bytes for %d pixels", got, pixels)
	}

	r.PackedImages = 10_000
	if packed := in.ShardBytes(t.Context(), r, list, list); packed != 10*got {
		t.Errorf("got %d bytes for files of ten images each, and %d for files of one", packed, got)
	}

	r.Upload = &pb.Upload{}
	for train, want := range map[string]int64{"photos": 10 * got, "{path: photos, under: a}": got} {
		r.Overrides = []string{"data.train=" + train}
		if packed := in.ShardBytes(t.Context(), r, list, list); packed != want {
			t.Errorf("%s: got %d bytes from a count of whole archives, want %d", train, packed, want)
		}
	}
}

func TestShardBytesOfATableComeFromTheClient(t *testing.T) {
	whole := &blobstore.List{Root: "/", Files: []blobstore.Entry{
		{Path: "/parts/1.csv", File: blobstore.File{Size: 1000}},
		{Path: "/parts/2.csv", File: blobstore.File{Size: 1000}},
		{Path: "/weights.safetensors", File: blobstore.File{Size: 50_000}},
	}}
	some := &blobstore.List{Root: "/", Files: whole.Files[1:]}
	in := New(nn.Kinds{}, child.Config{}, time.Minute, zap.NewNop())
	for claimed, want := range map[int64]int64{6000: 3000, -6000: 0} {
		job := &pb.SubmitRequest{JobYaml: []byte("name: a\ndata: {format: csv, train: parts, target: price}\nmodel: auto"), TableBytes: claimed}
		if got := in.ShardBytes(t.Context(), job, some, whole); got != want {
			t.Errorf("got %d bytes for half of %d, want %d", got, claimed, want)
		}
	}
}
