package cli

import (
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/lockstep-ml/lockstep/internal/cli/cliflag"
	"github.com/lockstep-ml/lockstep/internal/submission/jobfile"
	"github.com/lockstep-ml/lockstep/internal/testing/hubtest"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The job of Uploads.Describe, which the web UI shows too, resolves on a cluster to that of the command. A resolved job decides the model.
func TestDescribeWritesTheJobOfTheCommand(t *testing.T) {
	tier.From(t, tier.CI)
	type request = pb.DescribeUploadRequest
	cases := []struct {
		name string
		*request
		want string // in the resolved job
	}{
		{"table", &request{Path: "shop-score-label.csv", Target: "label"}, "cross_entropy"},
		{"two targets", &request{Path: "shop-score-label.csv", Target: "label,score", Test: "label-score-shop.csv"}, "outputs:"},
		{"quantiles", &request{Path: "day-shop-score.csv", Target: "score", Quantiles: []float64{0.1, 0.9}, SplitTime: "day"}, "quantile"},
		{"groups", &request{Path: "id-shop-score-label.csv", Target: "label", SplitGroup: "id"}, "group: id"},
		{"folder", &request{Path: "splits", Target: "units"}, "test: splits/test.csv"},
		{"units", &request{Path: "weights.csv", Target: "weight"}, "rmse"},
		{"forecast", &request{Path: "sales.csv", Target: "units", Time: "day", By: "shop", Known: "price", Horizon: 2}, "refit: true"},
		{"periods", &request{Path: "sales.csv", Target: "units", Time: "day", Period: "day", Combine: "mean", Gaps: "missing"}, "smoothing: true"},
		{"forecast of a folder", &request{Path: "splits", Target: "units", Time: "day", By: "shop"}, "train: splits,"},
		{"recommender", &request{Path: "ratings.csv", User: "user", Item: "item", Rating: "stars", Time: "at"}, "refit: true"},
		{"anomalies", &request{Path: "shop-score-label.csv", Anomalies: true}, "denoising_autoencoder"},
		{"images", &request{Path: "photos"}, "test: photos/test"},
		{"Hub texts", &request{Path: "texts", Target: "label"}, "hf_features: true"},
		{"Hub images", &request{Path: "images"}, "format: images"},
		{"Hub images as a table", &request{Path: "images/train-*.parquet", Target: "label"}, "hf_features: true"},
		{"frozen encoders", &request{Path: "text-photo-label.csv", Target: "label", TextEncoder: "bert", ImageEncoder: "resnet"}, "mode: frozen"},
		{"text encoder", &request{Path: "text-label.csv", Target: "label", Model: "hf://tiny/bert"}, "mode: full"},
		{"image model", &request{Path: "photos", Model: "resnet"}, "output: head"},
		{"tagged words", &request{Path: "words.conll", Model: "bert"}, "format: tagged"},
		{"chats", &request{Path: "chats.jsonl", Model: "base"}, "format: language"},
		{"answers", &request{Path: "text-label.csv", Model: "base", PromptColumn: "text", AnswerColumn: "label"}, "answer: label"},
		{"text files", &request{Path: "mail", Model: "hf://tiny/bert"}, "text_files: true"},
		{"text files for a local encoder", &request{Path: "mail", Model: "bert"}, "text_files: true"},
		{"text files as a corpus", &request{Path: "mail", Model: "base"}, "format: language"},
	}
	var paths []string
	for _, c := range cases {
		paths = append(paths, c.Path, c.Test)
	}
	inFolderWithAllKinds(t, paths)

	address := startCoordinator(t)
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	jobs, upload := pb.NewJobsClient(conn), sendFolder(t, pb.NewFilesClient(conn))
	queued := 0
	newest := func(t *testing.T) string { // the resolved job that was just queued
		list, err := jobs.List(t.Context(), &pb.ListRequest{After: uint64(queued)})
		if queued += len(list.GetJobs()); len(list.GetJobs()) != 1 {
			t.Fatalf("%d new jobs: %v", len(list.GetJobs()), err)
		}
		return string(list.Jobs[0].SpecYaml)
	}

	for _, c := range tier.Every(3, cases) {
		t.Run(c.name, func(t *testing.T) {
			typedLine(t, "submit --upload always -c="+address+" "+commandLine(c.request))
			want := newest(t)

			c.Upload = upload
			found, err := pb.NewUploadsClient(conn).Describe(t.Context(), c.request)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := jobs.Submit(t.Context(), &pb.SubmitRequest{JobYaml: []byte(found.JobYaml), Upload: upload}); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(want, newest(t)); diff != "" || !strings.Contains(want, c.want) {
				t.Errorf("want %q in\n%s\n-command +Describe:\n%s", c.want, want, diff)
			}
		})
	}
}

func TestDescribeHasEveryFlagOfAnAutomaticJob(t *testing.T) {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	cliflag.AutoJob(new(jobfile.File), flags)
	fields := new(pb.DescribeUploadRequest).ProtoReflect().Descriptor().Fields()
	flags.VisitAll(func(f *pflag.Flag) {
		overrides := f.Name == "machines" || f.Name == "adjust" || strings.HasPrefix(f.Name, "network") // short forms of --set
		if !overrides && fields.ByName(protoreflect.Name(strings.ReplaceAll(f.Name, "-", "_"))) == nil {
			t.Errorf("DescribeUploadRequest lacks --%s", f.Name)
		}
	})
}

// commandLine returns the path and the flags that a request stands for.
func commandLine(r *pb.DescribeUploadRequest) string {
	line := r.Path
	r.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		value := v.String()
		if f.IsList() {
			value = strings.ReplaceAll(strings.Trim(fmt.Sprint(r.Quantiles), "[]"), " ", ",")
		}
		if f.Name() != "path" {
			line += " --" + strings.ReplaceAll(string(f.Name()), "_", "-") + "=" + value
		}
		return true
	})
	return line
}

// inFolderWithAllKinds is inFolderWithEncoders with the data of the other tasks.
func inFolderWithAllKinds(t *testing.T, tables []string) {
	hub, err := filepath.Abs("../data/dataset/testdata/tables/huggingface")
	if err != nil {
		t.Fatal(err)
	}
	inFolderWithEncoders(t, tables...)
	for _, kind := range []string{"texts", "images"} {
		if err := os.CopyFS(kind, os.DirFS(filepath.Join(hub, kind))); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir("splits", 0o700); err != nil {
		t.Fatal(err)
	}

	const header = "day,shop,price,units\n"
	var sales []string
	ratings, words, chats := "user,item,stars,at\n", "", ""
	for i := range 120 {
		sales = append(sales, fmt.Sprintf("2024-%02d-%02d,s%d,%d,%d.5\n", 1+i/2/31, 1+i/2%31, i%2, 3+i%5, 10+i*7%31))
		ratings += fmt.Sprintf("u%d,i%d,%d,%d\n", i%12, i*5%29, 3+i%3, i)
		words += fmt.Sprintf("w%d B-NAME\nw%d O\n\n", 4+i%2, 6+i%9)
		chats += fmt.Sprintf(`{"prompt": "w%d", "completion": "yes"}`+"\n", i)
	}
	weights := "size,weight\n"
	for i := range 600 { // a job file takes these recurring values for classes
		weights += fmt.Sprintf("%d,%d kg\n", i%7, 400+i%150)
	}
	write(t, "weights.csv", weights)
	write(t, "sales.csv", header+strings.Join(sales, ""))
	write(t, "splits/train.csv", header+strings.Join(sales[:100], ""))
	write(t, "splits/test.csv", header+strings.Join(sales[100:], ""))
	write(t, "ratings.csv", ratings)
	write(t, "words.conll", words)
	write(t, "chats.jsonl", chats)
	for i := range 48 {
		writeBelow(t, fmt.Sprintf("mail/%s/%d.txt", []string{"ham", "spam"}[i%2], i), strings.Repeat(fmt.Sprintf("w%d is the w%d\n", 4+i%2, i), 20))
	}
}

// sendFolder sends all files of the working directory as a client of the gRPC API does. Those of bert are also hf://tiny/bert.
func sendFolder(t *testing.T, files pb.FilesClient) *pb.Upload {
	upload := &pb.Upload{}
	err := fs.WalkDir(os.DirFS("."), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		content := contentOf(t, name)
		sum, size := sha256.Sum256(content), int64(len(content))
		upload.Files = append(upload.Files, &pb.UploadFile{Path: name, Sha256: sum[:], Size: size})
		if file, ok := strings.CutPrefix(name, "bert/"); ok {
			upload.Files = append(upload.Files, &pb.UploadFile{Path: "hf://tiny/bert@" + hubtest.Commit + "/" + file, Sha256: sum[:], Size: size})
		}

		missing, err := files.Missing(t.Context(), &pb.MissingRequest{Files: []*pb.FilePart{{Sha256: sum[:], Size: size}}}, grpc.WaitForReady(true))
		if len(missing.GetFiles()) == 0 {
			return err
		}
		stream, err := files.Send(t.Context())
		if err == nil {
			_ = stream.Send(&pb.FileChunk{Sha256: sum[:], Size: size, Data: content}) // the answer has the error
			_, err = stream.CloseAndRecv()
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return upload
}
