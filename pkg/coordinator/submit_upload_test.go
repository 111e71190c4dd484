package coordinator

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func uploadFile(path, content string) *pb.UploadFile {
	sum := sha256.Sum256([]byte(content))
	return &pb.UploadFile{Path: path, Sha256: sum[:], Size: int64(len(content))}
}

func uploadOf(files ...*pb.UploadFile) *pb.Upload { return &pb.Upload{Files: files} }

// sendContent sends a file to a node, as a client in any language does.
func (g *group) sendContent(to, content string) {
	g.t.Helper()
	f, files := uploadFile("", content), pb.NewFilesClient(g.dial(to))
	if _, err := files.Missing(g.ctx(), &pb.MissingRequest{Files: []*pb.FilePart{{Sha256: f.Sha256, Size: f.Size}}}); err != nil {
		g.t.Fatal(err)
	}
	stream, err := files.Send(g.ctx())
	if err == nil {
		err = stream.Send(&pb.FileChunk{Sha256: f.Sha256, Size: f.Size, Data: []byte(content)})
	}
	if err == nil {
		_, err = stream.CloseAndRecv()
	}
	if err != nil {
		g.t.Fatal(err)
	}
}

// dataMissing returns that detail of an error, or nil.
func dataMissing(err error) *pb.DataMissing {
	for _, d := range status.Convert(err).Details() {
		if m, ok := d.(*pb.DataMissing); ok {
			return m
		}
	}
	return nil
}

func TestSubmitWithUpload(t *testing.T) { synctest.Test(t, testSubmitWithUpload) }

func testSubmitWithUpload(t *testing.T) {
	g := newGroup(t, 3)
	g.sendContent(g.follower(), flats)
	try := func(u *pb.Upload, root string, set ...string) error {
		r := &pb.SubmitRequest{JobYaml: []byte(flatsJob), Upload: u, DataRoot: root, Overrides: append(set, "data.name=null")}
		if _, err := g.nodes[g.leader()].c.receive(g.ctx(), r); err != nil {
			return refusal(err)
		}
		return nil
	}
	train := uploadFile("train.csv", flats)
	err := try(uploadOf(), "", "data.test=../t.csv", "start.weights=w.onnx")
	if want := []string{"../t.csv", "train.csv", "w.onnx"}; !slices.Equal(dataMissing(err).GetPaths(), want) {
		t.Errorf("an empty upload gives %v with %v, want the paths %q", err, dataMissing(err), want)
	}
	if err := try(uploadOf(uploadFile("z", flats), train, uploadFile("./train.csv", flats)), ""); err != nil {
		t.Errorf("files out of order, and one twice: %v", err)
	}
	if err := try(&pb.Upload{Root: `C:\a\b`, Files: []*pb.UploadFile{train, uploadFile("C:/a/t.csv", flats)}}, "", "data.test=../t.csv"); err != nil {
		t.Errorf("a file outside the root: %v", err)
	}
	if err := try(uploadOf(uploadFile("train.csv", "never sent")), ""); dataMissing(err) == nil {
		t.Errorf("content that was not sent: %v", err)
	}
	for want, err := range map[string]error{
		"both set":             try(uploadOf(train), "/data"),
		"not the id":           try(nil, "sha256:abc"),
		"not an absolute path": try(&pb.Upload{Root: "data", Files: []*pb.UploadFile{train}}, ""),
		"not the path":         try(uploadOf(uploadFile("", flats)), ""),
		"expected 32 bytes":    try(uploadOf(&pb.UploadFile{Path: "train.csv", Sha256: []byte("abc")}), ""),
		"two different files":  try(uploadOf(train, uploadFile("train.csv", "other")), ""),
		"data.train":           try(uploadOf(uploadFile("other.csv", flats)), ""),
	} {
		if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), want) || dataMissing(err) != nil {
			t.Errorf("got %v, want InvalidArgument with %q", err, want)
		}
	}
	if err := try(uploadOf(&pb.UploadFile{Path: "train.csv", Sha256: train.Sha256, Size: 1 << 60}), ""); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("a file that is too large: %v", err)
	}
}

func TestCategoriesOfAnUpload(t *testing.T) {
	const own = "\nmodel: [dense: 1]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 8"
	const heads = "\nmodel: [dense: {units: 1, name: h}, dense: {units: 1, name: k}]\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n" +
		"outputs: [{from: h, target: y, loss: mse, mask: w}, {from: k, target: z, loss: mae}]"
	for text, want := range map[string]string{
		"data: {train: t.csv, target: y}":                                             `{"a.b": category, "w": category, "y": category}`,
		"data: {train: ./t.csv, target: y, weight: w, columns: {z: text, y: number}}": `{"z": "text", "y": "number", "a.b": category}`,
		"data: {format: csv, train: t.csv, target: y}" + own:                          `{"a.b": category, "w": category}`,
		"data: {format: series, train: t.csv, target: y, by: w, window: 2}" + own:     `{"a.b": category}`,
		"data: {format: csv, train: t.csv, target: y}\nmodel: hf://a/b":               `{"y": category}`,
		"data: {format: csv, train: t.csv, target: [y, z]}" + heads:                   `{"a.b": category}`,
		"data: {train: other.csv, test: t.csv, target: y}":                            "",
	} {
		spec, err := job.Reader{}.Decode("job.yaml", []byte("name: a\n"+text), nil)
		if err != nil {
			t.Fatal(err)
		}
		got := categoriesOverride(spec, uploadOf(&pb.UploadFile{Path: "t.csv", Categories: []string{"a.b", "w", "y"}}))
		if strings.TrimPrefix(got, "data.columns=") != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
}

func TestAddDatasetWithUpload(t *testing.T) { synctest.Test(t, testAddDatasetWithUpload) }

func testAddDatasetWithUpload(t *testing.T) {
	g := newGroup(t, 3)
	at := g.follower()
	g.sendContent(at, flats)
	sets, good := pb.NewDataSetsClient(g.dial(at)), uploadOf(uploadFile("train.csv", flats))
	if answer, err := sets.Add(g.ctx(), &pb.AddDataRequest{Name: "flats", Upload: good}); err != nil || !answer.Added {
		t.Fatalf("%v, %v", answer, err)
	}
	if answer := g.add(at, at, flatsUpload(t, "")); answer.Added {
		t.Error("the same files from package client are another version")
	}
	if _, err := g.nodes[g.leader()].c.receive(g.ctx(), &pb.SubmitRequest{JobYaml: []byte(flatsJob), Upload: uploadOf()}); err != nil {
		t.Errorf("a job on the dataset needs no files, but: %v", err)
	}
	for _, r := range []*pb.AddDataRequest{
		{}, {DataRoot: "sha256:abc"}, {DataRoot: "/data", Upload: good}, {Upload: uploadOf()}, {Upload: uploadOf(uploadFile("../train.csv", flats))},
	} {
		r.Name = "flats"
		if _, err := sets.Add(g.ctx(), r); status.Code(err) != codes.InvalidArgument {
			t.Errorf("%v: %v", r, err)
		}
	}
	_, err := pb.NewFilesClient(g.dial(at)).Missing(g.ctx(), &pb.MissingRequest{Files: []*pb.FilePart{{Sha256: []byte("abc")}}})
	if status.Code(err) != codes.InvalidArgument {
		t.Errorf("a short hash: %v", err)
	}
}

func TestPinCommits(t *testing.T) {
	a, b := "hf://o/m@"+strings.Repeat("a", 40), "hf://o/m@"+strings.Repeat("b", 40)
	one := uploadOf(uploadFile(a+"/config.json", ""), uploadFile(a+"/1_Pooling/config.json", ""))
	two := uploadOf(uploadFile(a+"/config.json", ""), uploadFile(b+"/config.json", ""))
	for _, c := range []struct {
		model  string
		upload *pb.Upload
		want   string // in the job or the error
	}{
		{"hf://o/m", one, a}, {"[pretrained: hf://o/m@v2]", one, a}, {"{auto: {text_encoder: hf://o/m}}", one, a}, {b, two, b},
		{"hf://o/m", two, "name one of them"}, {b, one, "the upload lacks"}, {"hf://o/other", one, "the upload lacks"},
	} {
		spec, err := job.Decode("job.yaml", []byte("name: t\ndata: {format: csv, train: t.csv, target: y}\nmodel: "+c.model), nil)
		if err != nil {
			t.Fatal(err)
		}
		var got string
		if spec, err = pinCommits(spec, c.upload); err != nil {
			got = err.Error()
		} else {
			got = string(spec.Canonical())
		}
		if !strings.Contains(got, c.want) || (err == nil) != strings.HasPrefix(c.want, "hf://") {
			t.Errorf("model %s: got %s, want %s", c.model, got, c.want)
		}
	}
}
