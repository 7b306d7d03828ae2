package store

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"hash/crc32"
	"slices"

	"go.etcd.io/bbolt"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// addChecksum puts a checksum before the data.
func addChecksum(data []byte) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(data)), crc32.Checksum(data, castagnoli))
	return append(b, data...)
}

// verifyChecksum verifies the checksum, and returns a copy of the data.
func verifyChecksum(b []byte) ([]byte, error) {
	if len(b) < 4 || binary.BigEndian.Uint32(b) != crc32.Checksum(b[4:], castagnoli) {
		return nil, errors.New("checksum mismatch")
	}
	return slices.Concat([]byte{}, b[4:]), nil
}

func get(b *bbolt.Bucket, key []byte) (data []byte, ok bool, err error) {
	v := b.Get(key)
	if v == nil {
		return nil, false, nil
	}
	data, err = verifyChecksum(v)
	return data, err == nil, err
}

func getJSON(b *bbolt.Bucket, key []byte, into any) (bool, error) {
	data, ok, err := get(b, key)
	if err != nil || !ok {
		return false, err
	}
	return true, json.Unmarshal(data, into)
}

func putCount(tx *bbolt.Tx, count uint64) error {
	return tx.Bucket(bucketMeta).Put(keyCount, addChecksum(indexKey(count)))
}

// transactionCount returns the number of transactions, or 0 if that record is damaged.
func transactionCount(tx *bbolt.Tx) uint64 {
	if about := tx.Bucket(bucketMeta); about != nil {
		if b, _, _ := get(about, keyCount); len(b) == 8 {
			return binary.BigEndian.Uint64(b)
		}
	}
	return 0
}

func putJSON(b *bbolt.Bucket, key []byte, from any) error {
	data, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return b.Put(key, addChecksum(data))
}
