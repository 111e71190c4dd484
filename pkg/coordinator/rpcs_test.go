package coordinator

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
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
	words := []string{method, requiredRole(method).String()}
	if forWorkers(method) {
		words = append(words, "workers")
	}
	if forwards(method) {
		words = append(words, "forward")
	}
	if onlyReads(method) {
		words = append(words, "readOnly")
	}
	if stateless(method) {
		words = append(words, "stateless")
	}
	if fields, audited := auditedFields(method); audited {
		words = append(words, fmt.Sprint("audit", fields))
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
