package clustercmd

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestTrace(t *testing.T) {
	got, err := json.Marshal(traceOf([]workerTrace{{1, "w2", &pb.TraceResponse{ClockStart: timestamppb.New(time.Unix(100, 0)), Spans: []*pb.Span{
		{Phase: "forward", Step: 7, BeginNanos: 1500, Nanos: 2250},
		{Phase: "ring", Step: 7, BeginNanos: 2000, Nanos: 1000},
	}}}}))
	if err != nil {
		t.Fatal(err)
	}
	want := `{"traceEvents":[` +
		`{"name":"process_name","ph":"M","ts":0,"pid":2,"tid":0,"args":{"name":"w2"}},` +
		`{"name":"process_sort_index","ph":"M","ts":0,"pid":2,"tid":0,"args":{"sort_index":1}},` +
		`{"name":"thread_name","ph":"M","ts":0,"pid":2,"tid":1,"args":{"name":"step"}},` +
		`{"name":"thread_name","ph":"M","ts":0,"pid":2,"tid":2,"args":{"name":"ring"}},` +
		`{"name":"forward","ph":"X","ts":0,"dur":2.25,"pid":2,"tid":1,"args":{"step":7}},` +
		`{"name":"ring","ph":"X","ts":0.5,"dur":1,"pid":2,"tid":2,"args":{"step":7}}],"displayTimeUnit":"ms"}`
	if diff := cmp.Diff(want, string(got)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}
