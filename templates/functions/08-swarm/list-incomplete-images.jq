# Prints each image in a `docker save` archive that has a missing or damaged file. Reads the archive's
# manifest.json. $members lists its files. $checksums has a line FILE SHA256 for each regular file.
# Docker 25 and later name each file after its checksum, so a file is damaged if the two differ. In an
# archive from an older Docker, only missing files can be found.
[$checksums / "\n" | .[] / " " | select(.[0] // "" | startswith("blobs/sha256/")) | select(.[0] != "blobs/sha256/\(.[1])")[0]]
  as $damaged
| .[] | select([.Config, .Layers[]?] - ($members / "\n" - $damaged) != [])
| .RepoTags[0] // .Config
