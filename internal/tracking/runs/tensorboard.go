package runs

import (
	"encoding/binary"
	"hash/crc32"
	"io"
	"math"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// scalars writes an event file of TensorBoard: records of a length, its checksum, an Event as
// a protocol buffer, and its checksum.
type scalars struct {
	out     io.Writer
	message []byte
	err     error // of the first write that failed
}

// Field numbers of Event, Summary and Summary.Value.
const (
	eventTime, eventStep, eventVersion, eventSummary = 1, 2, 3, 5
	summaryValue                                     = 1
	valueTag, valueNumber                            = 1, 2
)

// begin writes what every file starts with.
func (s *scalars) begin(now time.Time) {
	m := appendTime(nil, now)
	m = protowire.AppendTag(m, eventVersion, protowire.BytesType)
	s.write(protowire.AppendString(m, "brain.Event:2"))
}

// add writes one value at a step.
func (s *scalars) add(now time.Time, step int64, tag string, value float64) {
	v := protowire.AppendTag(nil, valueTag, protowire.BytesType)
	v = protowire.AppendString(v, tag)
	v = protowire.AppendTag(v, valueNumber, protowire.Fixed32Type)
	v = protowire.AppendFixed32(v, math.Float32bits(float32(value)))
	summary := protowire.AppendBytes(protowire.AppendTag(nil, summaryValue, protowire.BytesType), v)

	m := appendTime(s.message[:0], now)
	m = protowire.AppendTag(m, eventStep, protowire.VarintType)
	m = protowire.AppendVarint(m, uint64(step))
	m = protowire.AppendTag(m, eventSummary, protowire.BytesType)
	s.message = protowire.AppendBytes(m, summary)
	s.write(s.message)
}

func appendTime(m []byte, at time.Time) []byte {
	m = protowire.AppendTag(m, eventTime, protowire.Fixed64Type)
	return protowire.AppendFixed64(m, math.Float64bits(float64(at.UnixMicro())/1e6))
}

// write writes one record.
func (s *scalars) write(message []byte) {
	if s.err != nil {
		return
	}
	record := binary.LittleEndian.AppendUint64(nil, uint64(len(message)))
	record = binary.LittleEndian.AppendUint32(record, masked(record))
	record = append(record, message...)
	record = binary.LittleEndian.AppendUint32(record, masked(message))
	_, s.err = s.out.Write(record)
}

// masked returns the checksum that the format wants.
func masked(data []byte) uint32 {
	c := crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
	return (c>>15 | c<<17) + 0xa282ead8
}
