import unittest

from wheel_contents import LICENSES, component, license_expression


class WheelContentsTests(unittest.TestCase):
    def test_the_libraries_of_debians_own_curl_and_tiff_stop_the_packaging(self):
        for name in ("jbigkit", "openldap", "krb5", "libssh2", "rtmpdump"):
            with self.assertRaisesRegex(SystemExit, name):
                component(f"deb/debian/{name}", "1")

    def test_only_the_library_whose_source_is_included_is_under_a_copyleft_license(self):
        self.assertEqual([name for name in LICENSES if "GPL" in LICENSES[name]], ["zeromq3"])

    def test_the_expression_names_each_license_once(self):
        bundled = [component(name, "1") for name in ("swift-nio", "Yams", "curl")]
        self.assertEqual(license_expression(bundled), "Apache-2.0 AND ISC AND MIT AND curl")
