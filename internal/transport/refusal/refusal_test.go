package refusal

import (
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestOtherClusterIsRecognizedWithAnyWording(t *testing.T) {
	reworded := status.Convert(OtherCluster("ask for a token")).Proto()
	reworded.Message = "this is the wrong cluster"

	for name, c := range map[string]struct {
		err  error
		want bool
	}{
		"today's":        {OtherCluster("ask for a token"), true},
		"reworded":       {status.ErrorProto(reworded), true},
		"release 0.12":   {status.Error(codes.Unavailable, "another cluster answers: ask for a token"), true},
		"another reason": {status.Error(codes.Unavailable, "connection refused"), false},
	} {
		if _, got := IsOtherCluster(c.err); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
