package disk

import "syscall"

// inMemory reports whether dir is on tmpfs or ramfs.
func inMemory(dir string) bool {
	const tmpfs, ramfs = 0x01021994, 0x858458f6
	var stat syscall.Statfs_t
	if err := syscall.Statfs(dir, &stat); err != nil {
		return false // creating the folder will report the error
	}
	kind := uint32(stat.Type)
	return kind == tmpfs || kind == ramfs
}
