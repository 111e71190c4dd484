package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/testing/oserr"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// strict is a coordinator that takes no jobs and no datasets from this user.
type strict struct{ pb.UnimplementedJobsServer }

// strictData is its part for data.
type strictData struct {
	pb.UnimplementedDataSetsServer
	pb.UnimplementedFilesServer
	asked atomic.Bool // for files, or somebody else was
}

func (*strict) Nodes(context.Context, *pb.NodesRequest) (*pb.NodesResponse, error) {
	return &pb.NodesResponse{}, nil
}

// announcements answers for the jobs that are announced before an upload.
type announcements struct {
	pb.UnimplementedPendingServer
	refusal error
}

func (a announcements) Announce(context.Context, *pb.AnnounceRequest) (*pb.AnnounceResponse, error) {
	return &pb.AnnounceResponse{}, a.refusal
}

func (*strictData) Add(context.Context, *pb.AddDataRequest) (*pb.AddDataResponse, error) {
	return nil, status.Error(codes.PermissionDenied, "not your dataset")
}

func (s *strictData) Missing(context.Context, *pb.MissingRequest) (*pb.MissingResponse, error) {
	s.asked.Store(true)
	return &pb.MissingResponse{}, nil
}

// Users learn what they may not do before their data are read and sent.
func TestRefusedBeforeSending(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server, data := grpc.NewServer(), &strictData{}
	pb.RegisterJobsServer(server, &strict{})
	pb.RegisterPendingServer(server, announcements{refusal: status.Error(codes.ResourceExhausted, "too many jobs")})
	pb.RegisterDataSetsServer(server, data)
	pb.RegisterFilesServer(server, data)
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	defer func() {
		server.Stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	dir := t.TempDir()
	job := "name: x\ndata: {format: csv, train: t.csv, target: y}\nmodel: [dense: 1]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n"
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(job), 0o600), os.WriteFile(filepath.Join(dir, "t.csv"), []byte("x,y\n1,2\n3,4\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { data.asked.Store(true) }))
	defer web.Close()
	for line, want := range map[string]string{
		"submit job.yaml --upload always": "too many jobs", "submit job.yaml --data-root " + web.URL + "/": "too many jobs",
		"data add flats t.csv": "not your dataset", "data add flats " + web.URL + "/t.csv": "not your dataset",
	} {
		if _, err := typed(t, append(strings.Fields(line), "-c", l.Addr().String())...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("lockstep %s: %v", line, err)
		}
	}
	if data.asked.Load() {
		t.Error("data were fetched or sent")
	}
}

// fileless is a cluster that may read no files of its machines.
type fileless struct{ strict }

func (*fileless) Submit(context.Context, *pb.SubmitRequest) (*pb.SubmitResponse, error) {
	refusal, err := status.New(codes.InvalidArgument, "jobs may not read this").WithDetails(&pb.DataMissing{})
	if err != nil {
		return nil, err
	}
	return nil, refusal.Err()
}

// The error for a mistyped name begins with that, and not with the cluster's refusal or with job files.
func TestMissingFileComesFirst(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	pb.RegisterJobsServer(server, &fileless{})
	pb.RegisterPendingServer(server, announcements{})
	ended := make(chan error, 1)
	go func() { ended <- server.Serve(l) }()
	defer func() {
		server.Stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	t.Chdir(t.TempDir())
	write(t, "job.yaml", "name: x\ndata: {format: csv, train: t.csv, target: y}\nmodel: [dense: 1]\nloss: mse\noptimizer: sgd\nepochs: 1\nglobal_batch: 8\n")
	_, err = typed(t, "submit", "job.yaml", "-c", l.Addr().String())
	if before, _, ok := strings.Cut(fmt.Sprint(err), "jobs may not read this"); !ok || !strings.Contains(before, "t.csv: "+oserr.MissingData) {
		t.Errorf("submit: %v", err)
	}
	if _, err := typed(t, "data", "absent.xlsx"); !strings.HasPrefix(fmt.Sprint(err), "open absent.xlsx") {
		t.Errorf("data: %v", err)
	}
}
