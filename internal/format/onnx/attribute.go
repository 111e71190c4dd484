package onnx

import pb "github.com/lockstep-ml/lockstep/proto/onnx"

// AttrInt returns an attribute that holds an integer.
func AttrInt(name string, v int) *pb.AttributeProto {
	return &pb.AttributeProto{Name: name, Type: pb.AttributeProto_INT, I: int64(v)}
}

// AttrInts returns an attribute that holds a list of integers.
func AttrInts(name string, v ...int) *pb.AttributeProto {
	return &pb.AttributeProto{Name: name, Type: pb.AttributeProto_INTS, Ints: fill(len(v), func(i int) int64 { return int64(v[i]) })}
}

// AttrFloat returns an attribute that holds a float.
func AttrFloat(name string, v float64) *pb.AttributeProto {
	return &pb.AttributeProto{Name: name, Type: pb.AttributeProto_FLOAT, F: float32(v)}
}

// AttrText returns an attribute that holds a string.
func AttrText(name, v string) *pb.AttributeProto {
	return &pb.AttributeProto{Name: name, Type: pb.AttributeProto_STRING, S: []byte(v)}
}
