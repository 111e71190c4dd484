package raftnode

import (
	"net"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lockstep-ml/lockstep/internal/base/machine"
)

// fence disconnects Raft from the other nodes while the local disk hangs. Heartbeats do not touch the disk, so a leader
// with a hung disk would otherwise stay the leader.
//
// To Raft, this looks like a network partition, which is always safe. Timing out the disk write would not be safe,
// because the write may still succeed later.
type fence struct {
	raft.StreamLayer
	disk *machine.DiskWatch
}

// Accept implements raft.StreamLayer.
func (f fence) Accept() (net.Conn, error) { return f.wrap(f.StreamLayer.Accept()) }

// Dial implements raft.StreamLayer.
func (f fence) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	if err := f.disk.Err(); err != nil {
		return nil, err
	}
	return f.wrap(f.StreamLayer.Dial(target, timeout))
}

func (f fence) wrap(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	return fencedConn{conn, f.disk}, nil
}

// fencedConn is a connection whose reads fail while the local disk hangs, which makes Raft close it.
type fencedConn struct {
	net.Conn
	disk *machine.DiskWatch
}

// Read implements net.Conn.
func (c fencedConn) Read(b []byte) (int, error) {
	if err := c.disk.Err(); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}
