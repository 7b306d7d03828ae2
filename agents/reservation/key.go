package reservation

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"

	"haven/internal/diag"
)

// key is a reservation key. In hexadecimal it has five digits for the cluster, eight for the grant and three for the
// node. So of two keys of one cluster, the later grant has the greater key.
type key uint64

// noKey stands for a disk without a reservation. SCSI does not allow it as a key.
const noKey key = 0

const (
	nodeBits    = 12
	grantBits   = 32
	clusterBits = 20
)

// newKey returns a node's key for a grant. It uses names from the cluster, since clones share their machine ID.
func newKey(origin string, grant uint64, node string) key {
	cluster := digest(origin, clusterBits) | 1 // never noKey
	return cluster<<(grantBits+nodeBits) | key(uint32(grant))<<nodeBits | digest(node, nodeBits)
}

func digest(text string, bits int) key {
	sum := sha256.Sum256([]byte(text))
	return key(binary.BigEndian.Uint64(sum[:]) >> (64 - bits))
}

func (k key) cluster() key  { return k >> (grantBits + nodeBits) }
func (k key) grant() uint32 { return uint32(k >> nodeBits) }
func (k key) node() key     { return k & (1<<nodeBits - 1) }

func (k key) String() string { return fmt.Sprintf("%#016x", uint64(k)) }

// checkSuccessor returns an error unless k may preempt the holder.
//
// A node that was paused cannot tell that its grant has ended, so the disk has to enforce the order: a later grant is
// never preempted. Nor is a key that this cluster has not made, because nothing is known about its owner.
func (k key) checkSuccessor(holder key) error {
	switch {
	case holder == noKey:
		return nil
	case holder.cluster() != k.cluster():
		return diag.Errorf("it is reserved with the key %s of another program, of another cluster, or of this cluster before it was rebuilt",
			diag.Own(holder.String()))
	case holder > k:
		return diag.Errorf("it is reserved with the newer key %s, so another node has taken over, or the cluster's state was restored",
			diag.Own(holder.String()))
	}
	return nil
}
