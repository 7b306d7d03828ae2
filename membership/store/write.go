package store

import (
	"encoding/binary"

	"go.etcd.io/bbolt"

	"haven/cluster/protocol"
)

// span is the first and the last index of the log; zero for an empty log.
//
// The span is stored separately instead of being read with a cursor: a bbolt cursor moved in a transaction that deletes
// skips keys, and Cursor.Last of v1.5.0 never returns when all keys of a bucket of several pages were deleted in the
// same transaction.
type span struct{ first, last uint64 }

func (l span) empty() bool { return l.first == 0 }

func spanOf(entries []protocol.Entry) span {
	if len(entries) == 0 {
		return span{}
	}
	return span{entries[0].Index, entries[len(entries)-1].Index}
}

// write applies w. stored is the current span of the log.
func write(tx *bbolt.Tx, w protocol.Store, stored span) error {
	state := tx.Bucket(bucketState)
	if w.Reset {
		stored = span{}
		if err := tx.DeleteBucket(bucketLog); err != nil {
			return err
		}
		if _, err := tx.CreateBucket(bucketLog); err != nil {
			return err
		}
		for _, key := range [][]byte{keySnapshot, keyHardState} {
			if err := state.Delete(key); err != nil {
				return err
			}
		}
	}
	if w.Identity != nil {
		if err := putJSON(state, keyIdentity, w.Identity); err != nil {
			return err
		}
	}
	switch {
	case w.Intent == nil:
	case *w.Intent == (protocol.FenceIntent{}):
		if err := state.Delete(keyIntent); err != nil {
			return err
		}
	default:
		if err := putJSON(state, keyIntent, w.Intent); err != nil {
			return err
		}
	}
	if w.Snapshot != nil {
		if err := state.Put(keySnapshot, addChecksum(w.Snapshot)); err != nil {
			return err
		}
	}
	if w.HardState != nil {
		if err := state.Put(keyHardState, addChecksum(w.HardState)); err != nil {
			return err
		}
	}
	stored, err := writeLog(tx.Bucket(bucketLog), w, stored)
	if err != nil {
		return err
	}
	return tx.Bucket(bucketMeta).Put(keyManifest, addChecksum(manifest(tx, stored)))
}

// writeLog replaces the log from the first new entry on, then compacts it.
func writeLog(log *bbolt.Bucket, w protocol.Store, stored span) (span, error) {
	if len(w.Entries) > 0 {
		first := w.Entries[0].Index
		last := w.Entries[len(w.Entries)-1].Index
		if !stored.empty() {
			if err := deleteEntries(log, max(first, stored.first), stored.last); err != nil {
				return span{}, err
			}
		}
		for _, e := range w.Entries {
			if err := log.Put(indexKey(e.Index), addChecksum(e.Data)); err != nil {
				return span{}, err
			}
		}
		if stored.empty() || first < stored.first {
			stored.first = first
		}
		stored.last = last
	}
	if stored.empty() || w.Compact < stored.first {
		return stored, nil
	}
	if err := deleteEntries(log, stored.first, min(w.Compact, stored.last)); err != nil {
		return span{}, err
	}
	if w.Compact >= stored.last {
		return span{}, nil
	}
	stored.first = w.Compact + 1
	return stored, nil
}

// deleteEntries deletes the entries from one index to another, both included.
func deleteEntries(log *bbolt.Bucket, from, to uint64) error {
	for i := from; i <= to; i++ {
		if err := log.Delete(indexKey(i)); err != nil {
			return err
		}
	}
	return nil
}

// manifest summarises the records: the checksum of each record of the state and
// what the log spans. It is stored with each transaction, so that a record
// lost with a damaged page is detected.
func manifest(tx *bbolt.Tx, log span) []byte {
	var b []byte
	state := tx.Bucket(bucketState)
	for _, key := range stateKeys {
		v := state.Get(key)
		b = append(b, byte(min(len(v), 1)))
		b = append(b, v[:min(len(v), 4)]...)
	}
	if v := state.Get(keyIntent); v != nil {
		b = append(b, v[:min(len(v), 4)]...)
	}
	b = append(b, indexKey(log.first)...)
	return append(b, indexKey(log.last)...)
}

func indexKey(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }
