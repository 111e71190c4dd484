//go:build browser

package web

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/browser"
	"github.com/lockstep-ml/lockstep/internal/tracking/runs"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// uploadCluster asks for a path, and passes on the upload of the job.
type uploadCluster struct {
	cluster
	path    string
	uploads chan *pb.Upload
}

func (c uploadCluster) Submit(_ context.Context, r *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	if len(r.Upload.GetFiles()) == 0 && r.Upload.GetList() == nil {
		return nil, &MissingFiles{Message: "no files", Paths: []string{c.path}}
	}
	c.uploads <- r.Upload
	return &pb.SubmitResponse{JobId: "a"}, nil
}

func (c uploadCluster) CheckRoom(_ context.Context, r *pb.SubmitRequest) error {
	if string(r.JobYaml) == "too large: a.csv" {
		return errors.New("no room")
	}
	return nil
}

func (c uploadCluster) Describe(_ context.Context, r *pb.DescribeUploadRequest) (*pb.DescribeUploadResponse, error) {
	if len(r.Upload.Files) > 1 {
		return nil, errors.New("the columns differ")
	}
	target := cmp.Or(r.Target, "b")
	return &pb.DescribeUploadResponse{JobYaml: "target: " + target, Columns: []string{"a", "b"}, Target: target, Notes: []string{"a warning"},
		Splits: []*pb.UploadSplit{{Name: "train", Path: r.Upload.Files[0].Path, Records: 1234}}}, nil
}

// openForm is openNewForm after the user has written a job file that names the path.
func openForm(t *testing.T, path string, store *memoryFiles) (*tab, chan *pb.Upload) {
	b, uploads := openNewForm(t, path, store)
	b.write("train: " + path)
	return b, uploads
}

func (b *tab) write(job string) {
	b.run(fmt.Sprintf(`((e) => { e.value = %q; e.dispatchEvent(new Event('input')); })(document.querySelector('textarea'))`, job))
}

// openNewForm shows the form of a cluster whose jobs name a path.
func openNewForm(t *testing.T, path string, store *memoryFiles) (*tab, chan *pb.Upload) {
	store.content = map[string][]byte{}
	c := uploadCluster{path: path, uploads: make(chan *pb.Upload, 1)}
	b := open(t, Config{Runs: runs.Store{Dir: t.TempDir()}, Cluster: c, Uploads: c, Files: store})
	b.run(`location.hash = '#/submit'`)
	b.wait(`document.querySelector('textarea')`)
	return b, c.uploads
}

// choose writes files, and picks the file or folder with a name in the input "files" or "folder". It returns its path.
func (b *tab) choose(input, name string, files map[string][]byte) string {
	dir := b.t.TempDir()
	for path, content := range files {
		path = filepath.Join(dir, path)
		b.check(errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)))
	}
	b.check(b.Choose("input[name="+input+"]", filepath.Join(dir, name)))
	b.shows(".source", name)
	return filepath.Join(dir, name)
}

// shows waits until an element has a text.
func (b *tab) shows(selector, text string) {
	b.t.Helper()
	b.wait(fmt.Sprintf(`((e) => e.value ?? e.textContent)(document.querySelector(%q)).includes(%q)`, selector, text))
}

func (b *tab) submit(result string) {
	b.t.Helper()
	b.run(`document.querySelector('button.main').click()`)
	b.shows(".result", result)
}

func TestBrowserUploadsAFolder(t *testing.T) {
	for path, leftOut := range map[string]string{"pets/train": "", "train": "pets/"} {
		store := &memoryFiles{}
		b, uploads := openForm(t, path, store)
		files := map[string][]byte{"pets/.git/config": []byte("hidden"), "pets/test/cat/größe 1.png": randomBytes(1)}
		for i := range 510 { // more than a batch; one is empty, and one a copy
			files[fmt.Sprintf("pets/train/cat/%d.png", i)] = randomBytes(i)
		}
		b.choose("folder", "pets", files)
		b.submit("Submitted: a")

		listed := (<-uploads).Files
		if len(listed) != len(files)-1 || store.has([]byte("hidden")) {
			t.Errorf("%d of %d files are listed, want all but the hidden one", len(listed), len(files))
		}
		for _, f := range listed {
			content, ok := files[leftOut+f.Path]
			if !ok || !store.has(content) || [32]byte(f.Sha256) != sha256.Sum256(content) {
				t.Fatalf("%s is not one of the files", f.Path)
			}
		}
	}
}

// A file of two batches meets an error, and is then stopped by the user.
func TestBrowserContinuesAnUpload(t *testing.T) {
	var chunks atomic.Int32
	stalled, stopped := make(chan struct{}), make(chan struct{})
	store := &memoryFiles{before: func(context.Context, *pb.FileChunk) error {
		switch chunks.Add(1) {
		case 3:
			return errors.New("the coordinator restarts")
		case 10:
			close(stalled)
			select {
			case <-stopped:
			case <-t.Context().Done():
			}
			return errors.New("stopped")
		}
		return nil
	}}
	b, _ := openForm(t, "large.tar", store)
	content := randomBytes(40 << 20)
	path := b.choose("files", "large.tar", map[string][]byte{"large.tar": content})
	b.submit("Uploading: ")
	select {
	case <-stalled:
	case <-b.ctx.Done():
		t.Fatal("the upload has not continued after the error")
	}

	b.run(`location.hash = '#/'`)
	b.wait(`!document.querySelector('textarea')`)
	b.run(`location.hash = '#/submit'`)
	b.shows(".result", " of 40 MiB")
	b.wait(`document.querySelector('progress').value > 0 && document.querySelector('progress').value < 1`)
	b.run(`document.querySelector('.result button').click()`)
	b.shows(".result", "The upload was stopped")
	close(stopped)

	b.submit("Submitted: a")
	if !store.has(content) {
		t.Error("the file has not arrived")
	}

	b.check(os.WriteFile(path, []byte("changed"), 0o600))
	b.submit("large.tar cannot be read, or has changed")
}

func TestBrowserSaysHowToContinueAFailedUpload(t *testing.T) {
	b, _ := openForm(t, "a.csv", &memoryFiles{before: func(context.Context, *pb.FileChunk) error { return errors.New("it is down") }})
	b.choose("files", "a.csv", map[string][]byte{"a.csv": []byte("a,b\n")})
	b.submit("it is down\nSubmit again to continue the upload.")
}

func TestBrowserStopsASubmission(t *testing.T) {
	c, withdrawn := slowCluster{jobs: make(chan *pb.SubmitRequest, 1)}, make(chan string, 1)
	b := open(t, Config{Runs: runs.Store{Dir: t.TempDir()}, Cluster: c, Withdraw: func(_ context.Context, id string) (string, error) { withdrawn <- id; return "", nil }})
	b.run(`location.hash = '#/submit'`)
	b.wait(`document.querySelector('textarea')`)
	b.submit("Submitting")
	submitted := <-c.jobs

	b.run(`document.querySelector('.result button').click()`)
	b.shows(".result", "Stopped.")
	b.wait(`!document.querySelector('fieldset').disabled`)
	select {
	case id := <-withdrawn:
		if id != submitted.RequestId {
			t.Errorf("withdrew %q instead of %q", id, submitted.RequestId)
		}
	case <-b.ctx.Done():
		t.Error("the submission was not withdrawn")
	}
}

func TestBrowserSuggestsAJobFile(t *testing.T) {
	b, _ := openNewForm(t, "hf://owner/model", &memoryFiles{})
	b.choose("files", "a.csv", map[string][]byte{"a.csv": []byte("a,b\n")})
	b.shows("textarea", "target: b")
	b.shows("select", "b")
	b.shows(".splits", "train: 1,234 records in a.csv")
	b.shows(".splits", "a warning")
	b.run(`const target = document.querySelector('select'); target.value = 'a'; target.dispatchEvent(new Event('change'))`)
	b.shows("textarea", "target: a")

	b.choose("more", "b.csv", map[string][]byte{"b.csv": []byte("c,d\n")})
	b.shows(".result", "the columns differ")
	b.submit("the columns differ") // and not the job for the first file

	b.write("train: test.csv")
	b.choose("files", "test.csv", map[string][]byte{"test.csv": []byte("a,b\n")})
	b.submit("cannot fetch hf://owner/model")
	b.wait(`document.querySelector('textarea').value === 'train: test.csv' && !document.querySelector('select').checkVisibility()`)
}

func TestBrowserSendsNothingWithoutRoom(t *testing.T) {
	store := &memoryFiles{}
	b, _ := openForm(t, "a.csv", store)
	b.write("too large: a.csv")
	b.choose("files", "a.csv", map[string][]byte{"a.csv": []byte("a,b\n")})
	b.submit("no room")
	if store.has([]byte("a,b\n")) {
		t.Error("the file was sent")
	}
}

// Pages without HTTPS have no crypto.subtle. The sizes surround those of a block, its padding and a slice.
func TestBrowserHashesFiles(t *testing.T) {
	b, _ := openForm(t, "", &memoryFiles{})
	b.run(`Object.defineProperty(crypto, 'subtle', {})`)
	for _, size := range []int{0, 1, 55, 56, 63, 64, 65, 2<<20 - 1, 2 << 20, 2<<20 + 1} {
		content := make([]byte, size)
		for i := range content {
			content[i] = byte(i % 251)
		}
		got, err := browser.Evaluate[string](b.Page,
			fmt.Sprintf(`import('/sha256.js').then((m) => m.sha256(new Blob([new Uint8Array(%d).map((_, i) => i %% 251)]), () => {}))`, size))
		if want := fmt.Sprintf("%x", sha256.Sum256(content)); err != nil || got != want {
			t.Errorf("%d bytes: %s, %v; want %s", size, got, err, want)
		}
	}
}
