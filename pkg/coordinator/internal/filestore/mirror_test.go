package filestore

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func (g *group) describe(content string) blobstore.File {
	f, err := blobstore.Describe(atomicfile.Bytes([]byte(content)))
	g.must(err)
	return f
}

func TestUploadContinuesAtAnotherCoordinator(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1, c2 := g.add("c1", 0, true), g.add("c2", 0, true)
		as := func(user string, m member) pb.FilesClient {
			m.conf.User = func(context.Context) User { return User{user, secure.Submit} }
			conn, _ := m.conf.Dial(m.conf.Address)
			return pb.NewFilesClient(conn)
		}
		done, begun, model := g.describe("done"), g.describe("begun"), g.describe("model")
		missing := func(at pb.FilesClient, output bool, files ...blobstore.File) []blobstore.File {
			answer, err := at.Missing(t.Context(), &pb.MissingRequest{Files: blobstore.Parts(files), Output: output})
			g.must(err)
			return blobstore.FilesOf(answer.Files)
		}

		first := as("anna", c1)
		missing(first, false, done, begun)
		missing(first, true, model)
		stream, err := first.Send(t.Context())
		g.must(err)
		for f, data := range map[blobstore.File]string{done: "done", begun: "be", model: "model"} {
			g.must(stream.Send(&pb.FileChunk{Sha256: f.Part().Sha256, Size: f.Size, Data: []byte(data)}))
		}

		resume := c2.mirror.pause()
		time.AfterFunc(5*time.Second, func() {
			if c2.Blobs.HasFile(done) {
				t.Error("a file was copied during a pause")
			}
			resume()
		})
		c1.runFor(10 * time.Second)
		c1.stop()

		if left := missing(as("anna", c2), false, done, begun); len(left) != 1 || left[0] != begun {
			t.Errorf("the sender must send %v, want only the incomplete file", left)
		}
		if len(missing(as("bert", c2), false, done)) != 1 {
			t.Error("another user may use the copy without sending it")
		}
		if c2.Blobs.HasFile(model) {
			t.Error("a model was copied before its commit")
		}
	})
}

func TestRoomIsCheckedBeforeAnUpload(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		c1 := g.add("c1", 100<<10, true)
		g.add("c2", 80<<10, true)
		kept := strings.Repeat("k", 50<<10)
		g.must(c1.addPatients(kept))
		c1.put(strings.Repeat("u", 40<<10)) // unused, so it can be evicted

		for kib, want := range map[int]string{
			0:  "",
			10: "",
			20: "1 of 2 coordinators have enough disk space",
			30: "the job needs 60.0 KiB (30.0 KiB for its files, and about 30.0 KiB for their shards), and coordinator c1 has 49.",
		} {
			id, err := c1.Blobs.PutList(t.Context(), "/", []blobstore.Entry{{Path: "old", File: g.describe(kept)}, {Path: "new", File: g.describe(strings.Repeat("n", kib<<10))}})
			g.must(err)
			err = c1.CheckUploadRoom(t.Context(), id, func(l, _ *blobstore.List) int64 { return l.Files[len(l.Files)-1].Size })
			if want == "" && err != nil || want != "" && (!errors.Is(err, blobstore.ErrFull) || !strings.Contains(err.Error(), want)) {
				t.Errorf("%d KiB: got %v, want %q", kib, err, want)
			}
		}
	})
}

func TestRoomIsAmpleWithoutEvictionOnAQuorum(t *testing.T) {
	type sizes = map[string]int
	for name, c := range map[string]struct {
		newKiB               sizes
		secondKiB, unusedKiB int
		want                 bool
	}{
		"plenty":               {sizes{"t.csv": 10}, 200, 0, true},
		"a larger table":       {sizes{"t.csv": 30}, 200, 0, false},
		"a compressed table":   {sizes{"t.csv.gz": 10}, 200, 0, false},
		"Parquet":              {sizes{"t.parquet": 10}, 200, 0, false},
		"capitals":             {sizes{"T.CSV": 30}, 200, 0, false},
		"not a table":          {sizes{"images.tar.gz": 10, "t.csv.bak": 10}, 60, 70, true},
		"beside small weights": {sizes{"t.csv": 10, "w.safetensors": 10}, 200, 0, true},
		"beside large weights": {sizes{"t.csv": 10, "w.safetensors": 70}, 200, 0, false},
		"only by an eviction":  {sizes{"t.csv": 10}, 200, 70, false},
		"a small follower":     {sizes{"t.csv": 10}, 60, 0, false},
		"in use already":       {nil, 60, 70, true},
	} {
		inGroup(t, func(t *testing.T, g *group) {
			c1 := g.add("c1", 150<<10, true)
			g.add("c2", int64(c.secondKiB)<<10, true)
			kept := strings.Repeat("k", 50<<10)
			g.must(c1.addPatients(kept))
			c1.put(strings.Repeat("u", c.unusedKiB<<10))

			files := []blobstore.Entry{{Path: "old.csv", File: g.describe(kept)}}
			for file, size := range c.newKiB {
				files = append(files, blobstore.Entry{Path: file, File: g.describe(file + strings.Repeat("n", size<<10))})
			}
			id, err := c1.Blobs.PutList(t.Context(), "/", files)
			g.must(err)
			if got := c1.HasAmpleRoom(t.Context(), id); got != c.want {
				t.Errorf("%s: got %v", name, got)
			}
		})
	}
}
