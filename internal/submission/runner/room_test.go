package runner

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/jobs/prepare"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/pkg/client"
	"github.com/lockstep-ml/lockstep/pkg/job"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestManyImagesWithoutPreshuffleGetAWarning(t *testing.T) {
	const text = "name: a\ndata: {format: images, train: photos, size: 224}\nmodel: [flatten, dense]\n" +
		"loss: cross_entropy\noptimizer: sgd\nglobal_batch: 256\nlanes: 4\nepochs: 1\n"

	for set, want := range map[string]bool{
		"resolved=true": true, "preshuffle=false": true,
		"": false, "model=auto": false, "preshuffle=true": false, "shuffle=none": false, "resolved=true data.size=32": false, "resolved=true lanes=256": false,
	} {
		spec, err := job.Reader{}.Decode("job.yaml", []byte(text), strings.Fields(set))
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		warnOfWholeLanes(spec, "", 100_000, &out)
		if strings.Contains(out.String(), "`--set preshuffle=true`") != want {
			t.Errorf("%q: got %q", set, &out)
		}
	}
}

func TestIdentifiersThatAnAutomaticJobIgnoresNeedNoRoom(t *testing.T) {
	const rows = 200
	table, root := []byte("id,x,y\n"), t.TempDir()
	for i := range rows {
		table = fmt.Appendf(table, "%d,%d.5,%d.25\n", i*77%rows, i%7, i%13)
	}
	if err := os.WriteFile(filepath.Join(root, "t.csv"), table, 0o600); err != nil {
		t.Fatal(err)
	}

	automatic, err := job.Reader{}.Decode("job.yaml", []byte("name: a\ndata: {format: csv, train: t.csv, target: y}\nmodel: auto\n"), nil)
	if err != nil {
		t.Fatal(err)
	}
	completed, _, err := prepare.Complete(t.Context(), automatic, root)
	if err != nil {
		t.Fatal(err)
	}
	before, after := tableBytes(t.Context(), automatic, root, io.Discard), tableBytes(t.Context(), completed, root, io.Discard)
	if want := int64(rows * 2 * 4); before > want || after != want {
		t.Errorf("estimated %d bytes, and %d once the job is completed; want %d", before, after, want)
	}
}

// fullCoordinator refuses an upload with the counts that it has got.
type fullCoordinator struct {
	pb.UnimplementedUploadsServer
	filesFit bool // without their shards
}

func (c fullCoordinator) CheckRoom(_ context.Context, r *pb.SubmitRequest) (*pb.CheckRoomResponse, error) {
	if c.filesFit && r.PackedImages+r.TableBytes == 0 {
		return &pb.CheckRoomResponse{}, nil
	}
	return nil, status.Errorf(codes.ResourceExhausted, "no room for %d images and %d bytes", r.PackedImages, r.TableBytes)
}

func TestUploadAsksForRoomWithItsCounts(t *testing.T) {
	for _, filesFit := range []bool{false, true} {
		t.Run(fmt.Sprint("filesFit=", filesFit), func(t *testing.T) { checkCounts(t, fullCoordinator{filesFit: filesFit}) })
	}
}

func checkCounts(t *testing.T, coordinator fullCoordinator) {
	var images bytes.Buffer
	archive := tar.NewWriter(&images)
	for i := range 8000 {
		_ = archive.WriteHeader(&tar.Header{Name: fmt.Sprintf("cat/%d.jpg", i)}) // Close reports errors
	}
	root := t.TempDir()
	store, storeErr := blobstore.NewStore(t.TempDir(), 0, nil)
	listener, listenErr := net.Listen("tcp", "127.0.0.1:0")
	err := errors.Join(storeErr, listenErr, archive.Close(), os.WriteFile(filepath.Join(root, "1.tar"), images.Bytes(), 0o600),
		os.WriteFile(filepath.Join(root, "t.csv"), []byte("x,y\n"+strings.Repeat("1,2\n", 300_000)), 0o600))
	if err != nil {
		t.Fatal(err)
	}

	server := grpc.NewServer()
	pb.RegisterFilesServer(server, &blobstore.Server{Store: store, Accepts: true})
	pb.RegisterUploadsServer(server, coordinator)
	go func() { _ = server.Serve(listener) }() // until Stop
	defer server.Stop()
	c, err := client.New(client.Config{Coordinators: []string{listener.Addr().String()}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	for data, want := range map[string]string{
		"{format: images, train: 1.tar, size: 224}": `(?s)preshuffle=true.*no room for 8000 images`,
		"{format: csv, train: t.csv, target: y}":    `no room for 0 images and 239\d{4} bytes`,
	} {
		text := "name: a\nresolved: true\ndata: " + data + "\nmodel: [flatten, dense]\nloss: mse\noptimizer: sgd\nglobal_batch: 256\nlanes: 4\nepochs: 1\n"
		spec, err := job.Reader{}.Decode("job.yaml", []byte(text), nil)
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		_, err = sendData(t.Context(), c, spec, &pb.SubmitRequest{JobYaml: []byte(text)}, root, &out)
		if got := fmt.Sprint(&out, err); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: got %s, want %s", data, got, want)
		}
	}
}
