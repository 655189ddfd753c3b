<?php
// A page for php_sessions_test.py that counts its requests in the session. The pause makes requests of
// the same session overlap.
session_start();
$_SESSION['count'] = ($_SESSION['count'] ?? 0) + 1;
$_SESSION['text'] = "caf\u{e9}\0";
usleep(5000);
echo $_SESSION['count'];
if (isset($_GET['leave'])) {
    session_destroy();
}
