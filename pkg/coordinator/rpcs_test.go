package coordinator

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// declaredRPCs returns the sorted full names of our own RPCs, and of those of gRPC's health and reflection services.
func declaredRPCs() (methods []string) {
	for _, pkg := range []protoreflect.FullName{"lockstep.v1", "grpc.health.v1", "grpc.reflection.v1", "grpc.reflection.v1alpha"} {
		protoregistry.GlobalFiles.RangeFilesByPackage(pkg, func(file protoreflect.FileDescriptor) bool {
			for i := range file.Services().Len() {
				service := file.Services().Get(i)
				for k := range service.Methods().Len() {
					methods = append(methods, fmt.Sprintf("/%s/%s", service.FullName(), service.Methods().Get(k).Name()))
				}
			}
			return true
		})
	}
	slices.Sort(methods)
	return methods
}

// describeRPC returns the line of testdata/rpcs.txt for an RPC.
func describeRPC(method string) string {
	policy := rpcPolicies[method]
	words := []string{method, policy.role.String()}
	if policy.workers {
		words = append(words, "workers")
	}
	if policy.forward {
		words = append(words, "forward")
	}
	if policy.readOnly {
		words = append(words, "readOnly")
	}
	if policy.stateless {
		words = append(words, "stateless")
	}
	if policy.audit != nil {
		words = append(words, fmt.Sprint("audit", policy.audit))
	}
	return strings.Join(words, " ")
}

// testdata/rpcs.txt records who may call each RPC, where it runs and what is logged, so that none of this changes by
// accident. Edit that file by hand when you add an RPC.
func TestRPCsAreHandledAsRecorded(t *testing.T) {
	recorded, err := os.ReadFile("testdata/rpcs.txt")
	if err != nil {
		t.Fatal(err)
	}

	var got []string
	for _, method := range declaredRPCs() {
		got = append(got, describeRPC(method))
	}
	if diff := cmp.Diff(strings.Split(strings.TrimSpace(string(recorded)), "\n"), got); diff != "" {
		t.Errorf("testdata/rpcs.txt differs from the code (-recorded +code):\n%s", diff)
	}
}

func TestEveryRPCHasAPolicy(t *testing.T) {
	if diff := cmp.Diff(declaredRPCs(), slices.Sorted(maps.Keys(rpcPolicies))); diff != "" {
		t.Errorf("the table in rpcs.go must list every RPC (-declared +listed):\n%s", diff)
	}
}

// A new RPC does not inherit the permissions of its service.
func TestRPCWithoutAPolicyIsDenied(t *testing.T) {
	for _, method := range []string{"/lockstep.v1.Jobs/New", "/lockstep.v1.New/Get", "/grpc.health.v1.Health/New"} {
		if err := (gate{}).allow(t.Context(), method); status.Code(err) != codes.PermissionDenied {
			t.Errorf("%s: got %v, want PermissionDenied", method, err)
		}
	}
}
