//! Starting and stopping nodes, and their connections, directories and ports.
