package coordinator

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/jobcheck"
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
		if _, err := g.nodes[g.leader()].c.checker.Receive(g.ctx(), r); err != nil {
			return jobcheck.Refusal(err)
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
		"does not identify":    try(nil, "sha256:abc"),
		"not an absolute path": try(&pb.Upload{Root: "data", Files: []*pb.UploadFile{train}}, ""),
		"not a valid path":     try(uploadOf(uploadFile("", flats)), ""),
		"must be 32 bytes":     try(uploadOf(&pb.UploadFile{Path: "train.csv", Sha256: []byte("abc")}), ""),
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
	if _, err := g.nodes[g.leader()].c.checker.Receive(g.ctx(), &pb.SubmitRequest{JobYaml: []byte(flatsJob), Upload: uploadOf()}); err != nil {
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
