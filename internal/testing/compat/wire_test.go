package compat

import (
	"fmt"
	"strings"
	"testing"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// During a rolling upgrade, machines of the last release exchange messages with this one. The fields, enum values and
// methods that they know must keep their names, numbers and types. New ones may be added.
func TestWireFormatStays(t *testing.T) {
	for _, line := range lostLines(t, "testdata/wire.txt", wireLines()) {
		t.Errorf("the last release knows %q, which has changed or is gone. Restore it. If that release never relies on it, "+
			"reserve its number instead, and delete the line from testdata/wire.txt", line)
	}
}

// wireLines returns the wire format of all .proto files.
func wireLines() (lines []string) {
	protoregistry.GlobalFiles.RangeFilesByPackage(pb.File_lockstep_v1_types_proto.Package(), func(file protoreflect.FileDescriptor) bool {
		lines = append(lines, wireFormat(file)...)
		return true
	})
	return lines
}

// wireFormat lists everything in a file that the other end of a connection relies on.
func wireFormat(file protoreflect.FileDescriptor) (lines []string) {
	for message := range each(file.Messages()) {
		lines = append(lines, messageFormat(message)...)
	}
	for enum := range each(file.Enums()) {
		lines = append(lines, enumFormat(enum)...)
	}
	for service := range each(file.Services()) {
		for m := range each(service.Methods()) {
			lines = append(lines, fmt.Sprintf("rpc %s (%s%s) returns (%s%s)", m.FullName(),
				streamed[m.IsStreamingClient()], m.Input().FullName(), streamed[m.IsStreamingServer()], m.Output().FullName()))
		}
	}
	return lines
}

var streamed = map[bool]string{true: "stream "}

func messageFormat(message protoreflect.MessageDescriptor) (lines []string) {
	for f := range each(message.Fields()) {
		kind := f.Kind().String()
		if f.Message() != nil {
			kind = string(f.Message().FullName())
		} else if f.Enum() != nil {
			kind = string(f.Enum().FullName())
		}
		line := fmt.Sprintf("%s %s %s = %d", f.Cardinality(), kind, f.FullName(), f.Number())
		if group := f.ContainingOneof(); group != nil {
			line += " in " + string(group.Name())
		}
		lines = append(lines, line)
	}
	for inner := range each(message.Messages()) {
		lines = append(lines, messageFormat(inner)...)
	}
	for enum := range each(message.Enums()) {
		lines = append(lines, enumFormat(enum)...)
	}
	return lines
}

func enumFormat(enum protoreflect.EnumDescriptor) (lines []string) {
	for v := range each(enum.Values()) {
		lines = append(lines, fmt.Sprintf("enum %s %s = %d", enum.FullName(), v.Name(), v.Number()))
	}
	return lines
}

// each iterates over a list of descriptors.
func each[D any](list interface {
	Len() int
	Get(i int) D
}) func(func(D) bool) {
	return func(yield func(D) bool) {
		for i := range list.Len() {
			if !yield(list.Get(i)) {
				return
			}
		}
	}
}

// rpcNames returns the services with their methods, and the messages with their fields, such as "Jobs" and "Jobs.Submit".
func rpcNames() (names []string) {
	protoregistry.GlobalTypes.RangeMessages(func(message protoreflect.MessageType) bool {
		names = append(names, string(message.Descriptor().FullName())) // A message without fields has no line below.
		return true
	})
	for _, member := range mentions(`lockstep\.v1\.([\w.]+)`, strings.Join(wireLines(), "\n")) {
		owner, _, _ := strings.Cut(member, ".")
		names = append(names, owner, member)
	}
	return names
}
