package coordinator

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/intake"
	"github.com/lockstep-ml/lockstep/internal/storage/hub"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

const textsJob = "name: texts\ndata: {format: csv, train: texts.csv, target: category, columns: {text: text, category: category}}\nmodel: hf://tiny/bert\nepochs: 1\n"

// watchedHub records the requests to a mock of the Hugging Face Hub.
type watchedHub struct {
	bert string // the folder of the model tiny/bert

	mu       sync.Mutex // guards requests
	requests []string
}

// take returns the requests since the last call, as lines such as "GET config.json".
func (h *watchedHub) take() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	requests := h.requests
	h.requests = nil
	return requests
}

// serveHub starts a hub. The operator is logged in to it in every way, and has the model private/bert in their cache. The
// test fails if the hub receives any credentials.
func serveHub(t *testing.T) *watchedHub {
	h, adapter := &watchedHub{bert: hubtest.Folder(t, "bert")}, t.TempDir()
	if err := os.CopyFS(adapter, os.DirFS("../../internal/models/pretrained/testdata/adapters/pooler")); err != nil {
		t.Fatal(err)
	}
	hubtest.Serve(t, map[string]string{"tiny/bert": h.bert, "tiny/adapter": adapter, "tiny/empty": t.TempDir()})
	mock, _ := url.Parse(os.Getenv("HF_ENDPOINT"))
	proxy := httputil.NewSingleHostReverseProxy(mock)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if login := r.Header.Get("Authorization"); login != "" {
			t.Errorf("the hub received %q", login)
		}
		h.mu.Lock()
		h.requests = append(h.requests, r.Method+" "+filepath.Base(r.URL.Path))
		h.mu.Unlock()
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)

	home, cache := t.TempDir(), os.Getenv("HF_HUB_CACHE")
	hubtest.Write(t, home, "token", "stored")
	t.Setenv("HF_HOME", home)
	t.Setenv("HF_ENDPOINT", strings.Replace(server.URL, "//", "//operator:password@", 1))
	hubtest.Write(t, cache, "models--private--bert/refs/main", hubtest.Commit)
	if err := os.CopyFS(filepath.Join(cache, "models--private--bert/snapshots", hubtest.Commit), os.DirFS(h.bert)); err != nil {
		t.Fatal(err)
	}
	return h
}

// hubGroup starts one coordinator, and sends it the table of textsJob. It runs in real time, because the hub does.
func hubGroup(t *testing.T, adapt func(*Config)) (*group, *Coordinator) {
	g := startGroup(t, nil, 1, adapt)
	t.Cleanup(http.DefaultTransport.(*http.Transport).CloseIdleConnections)
	c := g.nodes[g.leader()].c
	c.checker.Prepare = c.checker.Receive
	g.sendContent("c1", hubtest.Texts(60))
	return g, c
}

func textsRequest(overrides ...string) *pb.SubmitRequest {
	return &pb.SubmitRequest{JobYaml: []byte(textsJob), Overrides: overrides, Upload: uploadOf(uploadFile("texts.csv", hubtest.Texts(60)))}
}

func textsInPlace(t *testing.T, overrides ...string) *pb.SubmitRequest {
	root := t.TempDir()
	hubtest.Write(t, root, "texts.csv", hubtest.Texts(60))
	return &pb.SubmitRequest{JobYaml: []byte(textsJob), Overrides: overrides, DataRoot: root}
}

func TestModelsAreNotDownloadedByDefault(t *testing.T) {
	h := serveHub(t)
	g, c := hubGroup(t, func(*Config) {})
	pinned := "model=hf://tiny/bert@" + hubtest.Commit
	for _, r := range []*pb.SubmitRequest{textsRequest(), textsRequest(pinned), textsInPlace(t), textsInPlace(t, pinned)} {
		_, err := c.checker.Check(g.ctx(), r)
		for _, remedy := range []string{"hf://tiny/bert@COMMIT/config.json", "--download-models"} {
			if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), remedy) {
				t.Errorf("got %v, want a refusal with %q", err, remedy)
			}
		}
	}
	if requests := h.take(); len(requests) > 0 {
		t.Errorf("the hub received %q", requests)
	}
}

func TestDownloadsCountAgainstTheLimit(t *testing.T) {
	h := serveHub(t)
	g, c := hubGroup(t, func(c *Config) { c.DownloadModels, c.SentData = true, 10_000 })
	if _, err := c.checker.Check(g.ctx(), textsRequest()); status.Code(err) != codes.ResourceExhausted {
		t.Errorf("got %v, want ResourceExhausted", err)
	}
	if requests := h.take(); slices.Contains(requests, "GET model.safetensors") {
		t.Errorf("the weights were downloaded although they do not fit: %q", requests)
	}
}

// textFolders uploads texts in one subfolder for each class.
func textFolders(g *group) *pb.Upload {
	upload := uploadOf()
	for _, name := range []string{"mail/ham/1.txt", "mail/ham/2.txt", "mail/spam/1.txt", "mail/spam/2.txt"} {
		g.sendContent("c1", name)
		upload.Files = append(upload.Files, uploadFile(name, name))
	}
	return upload
}

func TestOutageOfTheHubIsNotTheJobsFault(t *testing.T) {
	serveHub(t)
	down := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "3600") // This is too long to wait for, so the first attempt is the last.
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	t.Cleanup(down.Close)
	t.Setenv("HF_ENDPOINT", down.URL)
	g, c := hubGroup(t, func(c *Config) { c.DownloadModels = true })

	failures := map[string]error{}
	_, failures["an upload"] = c.checker.Check(g.ctx(), textsRequest())
	_, failures["local files"] = c.checker.Check(g.ctx(), textsInPlace(t))
	_, failures["Describe"] = pb.NewUploadsClient(g.dial("c1")).Describe(g.ctx(), &pb.DescribeUploadRequest{Upload: textFolders(g), Model: "hf://tiny/bert"})
	for name, err := range failures {
		if status.Code(err) != codes.FailedPrecondition || !strings.Contains(err.Error(), "cannot download hf://tiny/bert") {
			t.Errorf("%s: got %v, want FailedPrecondition with the model's name", name, err)
		}
	}
}

func TestCoordinatorDownloadsModels(t *testing.T) {
	h := serveHub(t)
	core, logs := observer.New(zap.InfoLevel)
	g, c := hubGroup(t, func(c *Config) { c.DownloadModels, c.Log = true, zap.New(core) })
	check := func(t *testing.T, ctx context.Context, r *pb.SubmitRequest) *intake.Checked {
		t.Helper()
		op, err := c.checker.Check(ctx, r)
		if err != nil {
			t.Fatal(err)
		}
		return op
	}

	uploaded := textsRequest()
	for _, name := range []string{"config.json", "tokenizer.json", "model.safetensors"} {
		content, err := os.ReadFile(filepath.Join(h.bert, name))
		if err != nil {
			t.Fatal(err)
		}
		g.sendContent("c1", string(content))
		uploaded.Upload.Files = append(uploaded.Upload.Files, uploadFile("hf://tiny/bert@"+hubtest.Commit+"/"+name, string(content)))
	}
	want := check(t, g.ctx(), uploaded)
	if requests := h.take(); len(requests) > 0 {
		t.Errorf("the model was uploaded, but the hub received %q", requests)
	}

	t.Run("the job is that of an upload, and its weights are downloaded once", func(t *testing.T) {
		for _, downloads := range []bool{true, false} {
			if got := check(t, g.ctx(), textsRequest()); got.DataRoot != want.DataRoot || string(got.Spec) != string(want.Spec) {
				t.Errorf("got %s with\n%s\nwant %s with\n%s", got.DataRoot, got.Spec, want.DataRoot, want.Spec)
			}
			// A hash from the hub gives no access to a user's file, so the first job downloads what the store already has.
			if requests := h.take(); slices.Contains(requests, "GET model.safetensors") != downloads {
				t.Errorf("the hub received %q", requests)
			}
		}

		weights := logs.FilterField(zap.String("file", "model.safetensors")).FilterFieldKey("user").All()
		if len(weights) != 1 || weights[0].ContextMap()["model"] != "hf://tiny/bert@"+hubtest.Commit {
			t.Errorf("want one line with the user and the model in the log, got %v", weights)
		}
	})

	t.Run("local files are copied into the upload", func(t *testing.T) {
		got := check(t, g.ctx(), textsInPlace(t))
		if files, err := c.files.Blobs.Files(got.DataRoot); len(files) != 4 || string(got.Spec) != string(want.Spec) {
			t.Errorf("got the files %v (%v) with\n%s", files, err, got.Spec)
		}

		automatic := textsInPlace(t)
		automatic.JobYaml = []byte("name: texts\ndata: {train: texts.csv, target: category, columns: {text: text}}\nmodel: {auto: {finetune: hf://tiny/bert}}")
		check(t, g.ctx(), automatic)
	})

	t.Run("only the files that the user may read are copied", func(t *testing.T) {
		r := textsInPlace(t)
		r.DataRoot = c.conf.DataDir
		hubtest.Write(t, r.DataRoot, "texts.csv", hubtest.Texts(61))
		if _, err := c.checker.Check(g.ctx(), r); err == nil || !strings.Contains(err.Error(), "may not read") {
			t.Errorf("a file in the coordinator's own directory: %v", err)
		}
	})

	t.Run("a named dataset needs no upload, even from an ordinary user", func(t *testing.T) {
		if _, err := pb.NewDataSetsClient(g.dial("c1")).Add(g.ctx(), &pb.AddDataRequest{Name: "texts", Upload: textsRequest().Upload}); err != nil {
			t.Fatal(err)
		}
		sue := auth.NewContext(g.ctx(), auth.Caller{Name: "sue", Role: secure.Submit})
		check(t, sue, &pb.SubmitRequest{JobYaml: []byte(textsJob), Overrides: []string{"data.name=texts"}})
	})

	t.Run("an adapter gets its base model", func(t *testing.T) {
		got := check(t, g.ctx(), textsRequest("model=hf://tiny/adapter"))
		if base := (hub.Ref{Repo: "tiny/bert", Revision: hubtest.Commit}).String(); !strings.Contains(string(got.Spec), base) {
			t.Errorf("the job lacks %s:\n%s", base, got.Spec)
		}
	})

	t.Run("a repository without a model is not blamed on the upload", func(t *testing.T) {
		_, err := c.checker.Check(g.ctx(), textsRequest("model=hf://tiny/empty"))
		if status.Code(err) != codes.InvalidArgument || strings.Contains(err.Error(), "--download-models") {
			t.Errorf("got %v, want the reason why the model cannot be read", err)
		}
	})

	t.Run("the operator's cache stays closed", func(t *testing.T) {
		for _, model := range []string{"model=hf://private/bert", "model=hf://private/bert@" + hubtest.Commit} {
			for _, r := range []*pb.SubmitRequest{textsRequest(model), textsInPlace(t, model)} {
				if _, err := c.checker.Check(g.ctx(), r); err == nil || !strings.Contains(err.Error(), "only public models") {
					t.Errorf("%s: %v", model, err)
				}
			}
		}
	})

	t.Run("a job cannot choose the host", func(t *testing.T) {
		h.take()
		for _, model := range []string{"hf://127.0.0.1:1/a/b", "hf:///127.0.0.1/a", "hf://../a", "hf://tiny/bert@../../a"} {
			if _, err := c.checker.Check(g.ctx(), textsRequest("model="+model)); err == nil || !strings.Contains(err.Error(), "not a valid model name") {
				t.Errorf("%s: %v", model, err)
			}
		}
		if requests := h.take(); len(requests) > 0 {
			t.Errorf("the hub received %q", requests)
		}
	})

	t.Run("Describe learns that the model classifies", func(t *testing.T) {
		found, err := pb.NewUploadsClient(g.dial("c1")).Describe(g.ctx(), &pb.DescribeUploadRequest{Upload: textFolders(g), Model: "hf://tiny/bert"})
		if err != nil || found.Splits[0].Records != 4 {
			t.Errorf("got %v and %v, want four texts with classes", found, err)
		}
	})

	t.Run("the trials of a search do not need the hub", func(t *testing.T) {
		r := &pb.SubmitSearchRequest{Job: textsRequest(), SearchYaml: []byte("search: {trials: 2, fields: {seed: [1, 2]}}")}
		searches := pb.NewSearchesClient(g.dial("c1"))
		made, err := searches.Submit(g.ctx(), r)
		if err != nil {
			t.Fatal(err)
		}
		got, err := searches.Get(g.ctx(), &pb.GetSearchRequest{SearchId: made.SearchId})
		if err != nil {
			t.Fatal(err)
		}
		h.take()
		check(t, g.ctx(), got.Search.Request.Job)
		if requests := h.take(); len(requests) > 0 {
			t.Errorf("the hub received %q", requests)
		}
	})
}
