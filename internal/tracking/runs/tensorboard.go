package runs

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math"
	"os"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

// scalars writes scalar values to a TensorBoard event file. Each record in the file consists of a length, the length's
// checksum, an Event protocol buffer, and the Event's checksum.
type scalars struct {
	pending []byte // the records that have not been written to the file yet
	message []byte
	err     error // the error of the first write that failed
}

// These are the protobuf field numbers of TensorBoard's messages Event, Summary and Summary.Value.
const (
	eventTime, eventStep, eventVersion, eventSummary = 1, 2, 3, 5
	summaryValue                                     = 1
	valueTag, valueNumber                            = 1, 2
)

// begin writes the version record with which every event file starts.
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

// write adds one record to the pending ones.
func (s *scalars) write(message []byte) {
	if s.err != nil {
		return
	}
	record := binary.LittleEndian.AppendUint64(nil, uint64(len(message)))
	record = binary.LittleEndian.AppendUint32(record, masked(record))
	record = append(record, message...)
	record = binary.LittleEndian.AppendUint32(record, masked(message))
	s.pending = append(s.pending, record...)
}

// take returns the pending records, and forgets them.
func (s *scalars) take() []byte {
	records := s.pending
	s.pending = nil
	return records
}

// appendTo appends the pending records to an event file. It does not keep the file open, because a coordinator records
// all of its queued jobs at once.
func (s *scalars) appendTo(path string) {
	if len(s.pending) == 0 {
		return
	}
	records := s.take()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err == nil {
		_, err = f.Write(records)
		err = errors.Join(err, f.Close())
	}
	s.err = err
}

// masked returns the masked CRC-32C checksum that TensorBoard's record format requires.
func masked(data []byte) uint32 {
	c := crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli))
	return (c>>15 | c<<17) + 0xa282ead8
}
