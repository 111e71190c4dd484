package coordinator

import (
	"context"
	"net"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// checkAdvertised refuses a worker on another machine that advertises a loopback address, as it
// does by default: whoever called that address would reach their own machine.
func checkAdvertised(ctx context.Context, hello *pb.Hello) error {
	p, ok := peer.FromContext(ctx)
	if !ok || !secure.Loopback(hello.Address) {
		return nil
	}
	from, _ := p.Addr.(*net.TCPAddr)
	to, _ := p.LocalAddr.(*net.TCPAddr)
	if from == nil || to == nil || from.IP.IsLoopback() || from.IP.Equal(to.IP) {
		return nil
	}
	_, port, _ := net.SplitHostPort(hello.Address) // Loopback has parsed it
	return status.Errorf(codes.FailedPrecondition, "worker %s advertises the loopback address %s, which the other machines of the cluster cannot reach: "+
		"set --listen (and --advertise, if given) to an address that they can, such as %s", hello.WorkerId, hello.Address, net.JoinHostPort(from.IP.String(), port))
}
